package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// History returns the changes of a table as an append-only table. source describes its connector.
// An error says what the table lacks.
//
// The event time of versions is that of the table's WATERMARK, or else the commit time. Changes
// prefer the commit time, because an update need not alter any column with a time.
func (r *Rows) History(kind plan.HistoryKind, source connectors.SourceCapabilities) (*Rows, error) {
	_, hasWatermark := r.Options.EventTime()
	hasCommitTimes := source.Capture != nil && source.Capture.HasTimes
	switch {
	case !r.Changing:
		return nil, fmt.Errorf("rows are only appended to %q, so it is its own stream of changes: select from the "+
			"table itself", r.Name)
	case r.Key == nil:
		return nil, fmt.Errorf("%q needs a key to have %s: give it a PRIMARY KEY, and declare no other types for "+
			"its columns", r.Name, kind)
	case kind == plan.Versions && !hasWatermark && !hasCommitTimes:
		return nil, fmt.Errorf("the versions of %q need an event time: declare a WATERMARK for the column that says "+
			"when a row has changed", r.Name)
	}
	h := new(*r)
	h.Changing, h.Key, h.EventTime = false, nil, ""
	h.Complete, h.Plain = h.complete, h.plain
	h.Options.History = kind
	if hasCommitTimes && (kind == plan.Changes || !hasWatermark) {
		h.Options.TimeSpec = plan.TimeSpec{TimeCol: changecodec.TimeColumn, MaxFuture: plan.DefaultMaxFuture}
		// Heartbeats advance the watermark of a quiet table. If it became idle, an event could miss a change in flight.
		h.Options.Idle = plan.NeverIdle
	}
	if hasWatermark || hasCommitTimes {
		h.EventTime = plan.ChangeTimeColumn
	}
	h.addColumn(plan.Col(plan.ChangeColumn).As(plan.ChangeColumn), types.String)
	h.addColumn(plan.Col(plan.ChangeTimeColumn).As(plan.ChangeTimeColumn), types.TimestampTZ)
	for _, e := range r.Columns {
		isReserved := e.Name == plan.ChangeColumn || e.Name == plan.ChangeTimeColumn
		if isReserved || (kind == plan.Changes && strings.HasPrefix(e.Name, plan.OldPrefix)) {
			return nil, fmt.Errorf("the name of column %q is reserved in the %s of %q", e.Name, kind, r.Name)
		}
		if kind == plan.Changes && !slices.Contains(r.computed, e.Name) {
			stored := e.Columns()[0]
			old := algebra.Substitute([]plan.Expr{e}, map[string]plan.Expr{stored: plan.Col(plan.OldPrefix + stored)})
			h.addColumn(old[0].As(plan.OldPrefix+e.Name), r.Schema.Field(r.Schema.FieldIndices(e.Name)[0]).Type)
		}
	}
	return h, nil
}

func (r *Rows) addColumn(e plan.Expr, t arrow.DataType) {
	r.Columns = append(slices.Clip(r.Columns), e)
	r.Schema = arrow.NewSchema(append(r.Schema.Fields(), arrow.Field{Name: e.Name, Type: t, Nullable: true}), nil)
}
