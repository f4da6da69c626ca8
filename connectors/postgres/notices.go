package postgres

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// warnMissingRows warns if the run has published rows, but the table has just been created or the
// database has no record of them. It covers runs without a recorded identity for the table.
func (s *Sink) warnMissingRows(ctx context.Context, db *sinkConn, req connectors.InspectRequest, schema string,
	created bool) error {
	if !req.Published || isRecorded(req.Identity) || req.Notice == nil {
		return nil
	}
	problem := "did not exist and has been created empty, so it lacks the rows that the job wrote earlier"
	if !created {
		var recorded bool
		outputs := tableName{schema, outputsTable}
		err := db.queryTable(ctx, outputs, "select exists (select from "+outputs.sql()+
			" where job = $1 and run = $2)", req.Job, req.Run).Scan(&recorded)
		if err != nil {
			return fmt.Errorf("read %s: %w", outputsTable, err)
		}
		if recorded {
			return nil
		}
		problem = "may lack the rows that the job wrote earlier, because " + outputsTable + " has no record of them"
	}
	remedy := "Copy them from the previous table or a backup"
	if len(s.Key) > 0 {
		remedy = "If they derive from a captured table, --resnapshot with that source's name writes them again. " +
			"Otherwise, copy the missing keys from the previous table or a backup"
	}
	req.Notice(fmt.Sprintf("Warning: table %s in %s %s. %s, or recompute everything with --fresh.",
		s.Table, s.database(), problem, remedy))
	return nil
}

// warnRounding warns about each column in which the server rounds values without an error.
func (s *Sink) warnRounding(env connectors.Env, d *destination, rows *arrow.Schema) {
	if env.Notice == nil {
		return
	}
	columns, op := s.bind(d, rows)
	for _, c := range columns {
		from := rows.Field(c.index).Type
		keysMayCollide := c.spelled || (c.convertsKey(from) && c.output != "varcharout")
		if op < 0 && keysMayCollide {
			env.Notice(fmt.Sprintf("Table %s compares key column %q as %s. Rows whose keys are equal in that type "+
				"replace each other, even if their %s values differ.", s.Table, c.name, c.baseType, types.Name(from)))
		}
		if !rounds(from, c.baseType) {
			continue
		}
		wider := typeFor(from)
		if strings.HasPrefix(c.baseType, "numeric") {
			wider = "numeric" + strings.Repeat("[]", strings.Count(c.baseType, "[]"))
		}
		env.Notice(fmt.Sprintf("Warning: column %q of table %s is %s, so the job's %s values may lose precision. "+
			"If that is intended, cast them in a select. Otherwise run: alter table %s alter column %s type %s;",
			c.name, s.Table, c.baseType, types.Name(from), d.display(), quoteIfNeeded(c.name), wider))
	}
}

// rounds reports whether a SQL type rounds or truncates some values of an Arrow type. Integer
// types do not: they reject fractions.
func rounds(from arrow.DataType, sqlType string) bool {
	if element, ok := strings.CutSuffix(sqlType, "[]"); ok && from.ID() == arrow.LIST {
		return rounds(leafType(from), element)
	}
	isText := isWrittenAsText(from)
	if (isText || types.IsInterval(from)) && roundsStrings.MatchString(sqlType) {
		return true
	}
	if types.IsRange(from) {
		return sqlType == "daterange" && !types.Is(from, types.DateRange)
	}
	var precision, scale int32
	if from.ID() == arrow.TIME64 {
		_, err := fmt.Sscanf(sqlType, "time(%d)", &precision)
		return err == nil && precision < 6
	}
	if from.ID() == arrow.TIMESTAMP {
		_, err := fmt.Sscanf(sqlType, "timestamp(%d)", &precision)
		return (err == nil && precision < 6) || sqlType == "date"
	}
	isDecimal := types.IsExact(from) && !types.IsInteger(from)
	exceeds := func(digits int32) bool { return types.Precision(from) == 0 || types.Precision(from) > digits }
	bits := 0
	if arrow.IsInteger(from.ID()) {
		bits = from.(arrow.FixedWidthDataType).BitWidth()
	}
	switch sqlType {
	case "real":
		return from.ID() == arrow.FLOAT64 || bits > 24 || (isDecimal && exceeds(6))
	case "double precision":
		return bits > 53 || (isDecimal && exceeds(15))
	case "money":
		sqlType = "numeric(19,2)"
		if isText { // as it is captured
			return false
		}
	}
	if _, err := fmt.Sscanf(sqlType, "numeric(%d,%d)", &precision, &scale); err != nil {
		return false
	}
	roundsDecimal := isDecimal && (types.MaxScale(from) == types.AnyScale || types.MaxScale(from) > scale)
	roundsInteger := bits > 0 && scale < 0
	return isText || arrow.IsFloating(from.ID()) || roundsDecimal || roundsInteger
}

// roundsStrings matches the types, other than numeric, whose input functions silently drop digits,
// a time of day or a UTC offset.
var roundsStrings = regexp.MustCompile(
	`^(real$|double precision$|date$|timestamp.* without|interval |(time|timestamp|interval)\([0-5]\))`)
