package debezium

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Debezium's events have every column of their table, but no column ids. An event therefore lacks a
// column either because it is older than the column, or because the column has been dropped or
// renamed. To tell these apart, a column's identity has the source time since which it exists, as far
// as a sample shows. For all other events, the decoder reports a connectors.ColumnPresence.

// existenceFormat is the connectors.Field.ID of a column, with that time in milliseconds.
const existenceFormat = "since %d: %s"

// optional is the time of a column that comes and goes, because the producer omits nulls.
const optional = math.MaxInt64

// existsSince returns the recorded time of a column.
func existsSince(recorded connectors.Identity, column string) (millis int64, ok bool) {
	id, _ := recorded.IDOf(column)
	_, err := fmt.Sscanf(id, existenceFormat, &millis, new(string))
	return millis, err == nil
}

// presence samples which columns the events have.
type presence struct {
	reader  *eventReader
	byTable map[uint32][]eventColumns
	names   []string // of the last event, which the next one usually shares
	err     error    // a failure of the schema registry
}

// eventColumns lists the columns of one event.
type eventColumns struct {
	millis int64
	names  []string
}

func (p *presence) observe(ctx context.Context, r Record) {
	if p.err != nil {
		return
	}
	e := p.reader
	_, err := e.read(ctx, r.Value)
	if err != nil && formats.AsBad(err) == nil {
		p.err = err
	}
	if err != nil || !e.hasWholeRow() {
		return
	}
	same := len(p.names) == e.newRow.len()
	for i := 0; same && i < len(p.names); i++ {
		same = p.names[i] == e.newRow.name(i)
	}
	if !same {
		p.names = e.newRow.names()
	}
	v := e.version()
	p.byTable[v.Table] = append(p.byTable[v.Table], eventColumns{v.Millis, p.names})
}

// identity adds the columns that the sample has to the recorded identity. If the stream is new and
// empty, all its events are still to come, and must have all columns.
func (p *presence) identity(recorded connectors.Identity, columns []arrow.Field, isNew bool) connectors.Identity {
	for _, events := range p.byTable {
		slices.SortStableFunc(events, func(a, b eventColumns) int { return cmp.Compare(a.millis, b.millis) })
	}
	for _, c := range columns {
		if _, known := recorded.IDOf(c.Name); known {
			continue
		}
		since, found := int64(0), isNew || len(p.byTable) > 0
		for _, events := range p.byTable { // the shards of a table may differ
			own, ok := firstPresence(events, c)
			since, found = max(since, own), found && ok
		}
		if found {
			id := fmt.Sprintf(existenceFormat, since, c.Name)
			recorded.Fields = append(recorded.Fields, connectors.Field{Path: []string{c.Name}, ID: id})
		}
	}
	return recorded
}

// firstPresence returns the time from which sorted events must have a column, if any of them has it.
func firstPresence(events []eventColumns, column arrow.Field) (since int64, ok bool) {
	had := false
	for i, e := range events {
		has := slices.ContainsFunc(e.names, func(name string) bool { return formats.Reads(column, name) })
		switch {
		case has && !had && ok:
			return optional, true
		case has && !had && i > 0:
			since, ok = e.millis+1, true // older events may have the same time
		case has && !had:
			since, ok = e.millis, true
		}
		had = has
	}
	return since, ok
}

// requiredColumn is a column that must not vanish from the events.
type requiredColumn struct {
	formats.Column
	since     int64                                 // unsampled if no sample has shown the column
	presences map[uint32]*connectors.ColumnPresence // of the events before since, by table
}

// unsampled is later than any event, and differs from optional.
const unsampled = optional - 1

// requiredColumns returns the requirements for columns, given their recorded identity.
func requiredColumns(columns []formats.Column, recorded connectors.Identity) (required []requiredColumn) {
	for _, c := range columns {
		since, ok := existsSince(recorded, c.Name)
		if !ok {
			since = unsampled
		}
		if since != optional {
			required = append(required, requiredColumn{c, since, map[uint32]*connectors.ColumnPresence{}})
		}
	}
	return required
}

// note records whether an event has the column, and returns an error if the column has vanished.
func (c *requiredColumn) note(v connectors.ChangeVersion, has bool) error {
	s := c.presences[v.Table]
	if s == nil {
		s = new(connectors.NewColumnPresence(c.Name, v.Table))
		c.presences[v.Table] = s
	}
	if has {
		s.FirstWith = min(s.FirstWith, v.Millis)
	} else {
		s.LastWithout = max(s.LastWithout, v.Millis)
	}
	return s.Check()
}

// presences returns all that the decoder has noted, in any order.
func (d *Decoder) presences() (all []connectors.ColumnPresence) {
	for _, c := range d.required {
		for _, s := range c.presences {
			all = append(all, *s)
		}
	}
	return all
}

// checkColumnsExist returns an error as from connectors.Changed if the new row lacks a column that the
// table has had. Null would silently overwrite its values. The function names lists the row's members.
func (d *Decoder) checkColumnsExist(names func() []string) error {
	for i := range d.required {
		c := &d.required[i]
		has := !d.after.values[c.At].isMissing() || d.after.schema.child(c.Name) != nil
		if d.change.Millis < c.since {
			if err := c.note(d.change, has); err != nil {
				return err
			}
		} else if !has {
			return connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", c.Name),
				fmt.Sprintf("or renamed: a Debezium event has only %.300s", strings.Join(names(), ", ")))
		}
	}
	return nil
}
