package conntest

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
)

// rowsOf formats each row unambiguously, as quoted cells or null separated by tabs. The records
// must match the schema.
func rowsOf(t *testing.T, schema *arrow.Schema, recs ...arrow.RecordBatch) []string {
	t.Helper()
	var out []string
	for _, rec := range recs {
		if !sameColumns(rec.Schema(), schema) {
			t.Fatalf("columns are %v, want %v", rec.Schema(), schema)
		}
		for r := range int(rec.NumRows()) {
			cells := make([]string, rec.NumCols())
			for i, c := range rec.Columns() {
				cells[i] = "null"
				if c.IsValid(r) {
					cells[i] = strconv.Quote(c.ValueStr(r))
				}
			}
			out = append(out, strings.Join(cells, "\t"))
		}
	}
	return out
}

func sameColumns(a, b *arrow.Schema) bool {
	return slices.EqualFunc(a.Fields(), b.Fields(), func(f, g arrow.Field) bool {
		return f.Name == g.Name && arrow.TypeEqual(f.Type, g.Type)
	})
}

// project reduces rows from rowsOf to the columns of the schema to.
func project(from, to *arrow.Schema, rows []string) []string {
	out := make([]string, len(rows))
	for r, row := range rows {
		cells := strings.Split(row, "\t") // quoted text has no tabs
		picked := make([]string, to.NumFields())
		for i, f := range to.Fields() {
			picked[i] = cells[from.FieldIndices(f.Name)[0]]
		}
		out[r] = strings.Join(picked, "\t")
	}
	return out
}

// projections returns the column selections with which a source is read, by name.
func projections(schema *arrow.Schema) map[string][]arrow.Field {
	all := schema.Fields()
	out := map[string][]arrow.Field{"all columns": all}
	if len(all) > 1 {
		out["last column"], out["columns reversed"] = all[len(all)-1:], slices.Clone(all)
		slices.Reverse(out["columns reversed"])
	}
	for i := 1; i < len(all); i += 2 {
		out["every other column"] = append(out["every other column"], all[i])
	}
	return out
}
