package checkpoint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/plan"
)

// upgradeTables converts the free-text table descriptions of old manifests to structured fields.
func upgradeTables(manifest *pb.Manifest) {
	for _, t := range manifest.Tables {
		addInvalidColumn(t)
		// This runs on every decode. A label marks a table that already has structured fields.
		if t.Label != "" {
			continue
		}
		// Set the default role first, because the cases below override it for bookkeeping columns.
		for _, c := range t.Columns {
			c.Role = pb.Role_CONTENT
		}
		part := strings.TrimPrefix(t.Name, t.Operator+".")
		switch t.Kind {
		case "window":
			describeWindows(t)
		case "values":
			t.Label, t.Evolution = "values", pb.Evolution_FREE
			for _, c := range t.Columns {
				c.Shape = c.Meaning
				describeLastUse(t, c)
			}
		case "entries":
			describeEntries(t, part)
		case "timers":
			t.Label = "timers of event time"
			if part == "ticks" {
				t.Label = "timers of processing time"
			}
			for _, timer := range strings.Split(t.Meaning, ", ") { // "close (event time), tick (processing time)"
				name, clock, _ := strings.Cut(timer, " ")
				t.Timers = append(t.Timers, &pb.Timer{Name: name, ProcessingTime: clock == "(processing time)"})
			}
		}
		t.Meaning = ""
		for _, c := range t.Columns {
			c.Meaning = ""
		}
	}
}

// InvalidColumn is the column in which the table of a normalize operator describes invalid values.
const InvalidColumn = ":invalid"

// addInvalidColumn adds InvalidColumn to a table that an earlier version has described without it.
func addInvalidColumn(t *pb.Table) {
	copies := slices.IndexFunc(t.Columns, func(c *pb.Column) bool { return c.Name == ":copies" })
	if t.Kind == string(plan.KindNormalize) && copies > 0 && t.Columns[copies-1].Name != InvalidColumn {
		column := &pb.Column{Name: InvalidColumn, Type: "binary", Nullable: true, Role: pb.Role_CONTENT}
		t.Columns = slices.Insert(t.Columns, copies, column)
	}
}

// describeWindows parses "windows of 1h0m0s each 10m0s" and columns like "sum of price int64".
func describeWindows(t *pb.Table) {
	t.Label, t.Evolution = "windows", pb.Evolution_TRUNCATED
	var size, slide string
	if _, err := fmt.Sscanf(t.Meaning, "windows of %s each %s", &size, &slide); err == nil {
		t.Terms = []*pb.Term{{Name: "size", Value: size}, {Name: "slide", Value: slide}}
	}
	for _, c := range t.Columns {
		if c.Name == "pane" {
			c.Role = pb.Role_FIRING
			continue
		}
		function, of, _ := strings.Cut(c.Meaning, " of ")
		c.Aggregate = &pb.Aggregate{Function: function}
		end := strings.LastIndex(of, " ")
		// "decimal(12, 2)" has a space
		if i := strings.LastIndex(of, " decimal("); i >= 0 && strings.HasSuffix(of, ")") {
			end = i
		}
		if end >= 0 {
			c.Aggregate.Column, c.Aggregate.Type = of[:end], of[end+1:]
		}
	}
}

// describeLastUse recognizes the column "x.used" or "x.used.clock" of a value x with a TTL.
func describeLastUse(t *pb.Table, c *pb.Column) {
	for _, suffix := range []string{".used", ".used.clock"} {
		of, ok := strings.CutSuffix(c.Name, suffix)
		for _, v := range t.Columns {
			if ok && v.Name == of {
				c.Role, c.Of = pb.Role_LAST_USE, of
			}
		}
	}
}

// describeEntries parses "map by int64 of struct 0a1b2c3d". The "of" part is optional.
func describeEntries(t *pb.Table, part string) {
	kind, rest, _ := strings.Cut(t.Meaning, " by ")
	key, value, shaped := strings.Cut(rest, " of ")
	t.Label = kind + " " + part
	if shaped {
		t.Columns[0].Shape = value
	} else {
		value = t.Columns[0].Type
	}
	t.Terms = []*pb.Term{
		{Name: "kind", Value: kind}, {Name: "key type", Value: key}, {Name: "value type", Value: value},
	}
	for _, c := range t.Columns[1:] {
		c.Role, c.Of = pb.Role_LAST_USE, t.Columns[0].Name
	}
}
