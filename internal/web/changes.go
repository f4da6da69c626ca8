package web

import (
	"context"
	"math"
	"net/http"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/view"
)

// The limits of a reply with changes. They are low, because the page asks every few seconds.
const (
	maxChanges      = 200
	maxComparedRows = 5000
	maxChangeBytes  = 2 << 20
)

// Changes is the reply of GET /v1/jobs/NAME/views/VIEW/changes. A client passes the Log and the
// Checkpoint of its previous reply as ?log= and ?after=, so the server keeps nothing for it.
type Changes struct {
	Log        string   `json:"log"`        // differs after a restore or a new definition
	Checkpoint uint64   `json:"checkpoint"` // of the view's last change
	At         string   `json:"at"`         // when that was committed, RFC 3339
	Columns    []Column `json:"columns"`
	// Snapshot is set if the view has changed and has no history. Rows then has all its rows, which
	// the client compares with the previous ones, or none if there are too many.
	Snapshot bool     `json:"snapshot"`
	Rows     []Change `json:"rows"` // oldest first
	More     bool     `json:"more"` // rows are left out, also of later replies

	bytes int
}

// Change is a row that a view has gained or lost.
type Change struct {
	At         string   `json:"at,omitempty"` // RFC 3339; empty in a snapshot
	Retraction bool     `json:"retraction,omitempty"`
	Strings    []string `json:"texts"` // as in Rows
}

func (s *Server) changes(r *http.Request) (any, error) {
	after, err := intParam(r, "after", 0, 0, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	v, err := s.view(ctx, r.PathValue("job"), "")
	if err != nil {
		return nil, err
	}
	m, err := v.Find(r.PathValue("view"))
	if err != nil {
		return nil, err
	}
	end, at, err := m.LastChange()
	if err != nil {
		return nil, err
	}
	out := &Changes{Log: end.Log, Checkpoint: end.Checkpoint, At: checkpoint.Instant(at.UnixMicro()),
		Columns: columnsOf(m.Schema.Fields()), Rows: []Change{}}
	from := view.Cursor{Log: r.FormValue("log"), Checkpoint: uint64(after)}
	switch {
	case from.Log == end.Log && from.Checkpoint == end.Checkpoint:
		return out, nil
	case m.History() == 0, from.Log != end.Log && !hasLastChange(m, end):
		return out, out.addSnapshot(ctx, m)
	case from.Log != end.Log: // a new client begins with the last change
		from = view.Cursor{Log: end.Log, Checkpoint: max(1, end.Checkpoint) - 1}
	}
	return out, out.addLogged(ctx, v, view.Followed{Name: m.Name, Columns: m.Schema.Fields(), From: from})
}

// hasLastChange is false if the history begins with the current rows, as when the view has just been built.
func hasLastChange(m *view.Materialized, end view.Cursor) bool {
	_, _, err := m.AtCheckpoint(max(1, end.Checkpoint) - 1)
	return err == nil
}

func (c *Changes) addLogged(ctx context.Context, v *view.View, followed view.Followed) error {
	follower := view.NewFollower(v, []view.Followed{followed}, maxChanges)
	defer follower.Close()
	for !c.More {
		step, err := follower.Next(ctx)
		if step == nil || err != nil {
			return err
		}
		// The view may have moved to a newer checkpoint meanwhile.
		c.Checkpoint = max(c.Checkpoint, follower.Cursor(0).Checkpoint)
		if step.Gap != view.NoGap {
			c.More = true
		} else if step.Rows != nil {
			c.add(step.Rows, step.Signs, checkpoint.Instant(step.Committed.UnixMicro()), maxChanges)
		}
	}
	return nil
}

func (c *Changes) addSnapshot(ctx context.Context, m *view.Materialized) error {
	c.Snapshot = true
	var names []string
	for _, column := range c.Columns {
		names = append(names, column.Name)
	}
	for rows, err := range m.Scan(ctx, names...) {
		if err != nil {
			return err
		}
		c.add(rows, nil, "", maxComparedRows)
		if c.More { // comparing a part of the rows would invent changes
			c.Rows = []Change{}
			break
		}
	}
	return nil
}

// add appends rows until the reply has limit of them. signs is nil if all are inserts.
func (c *Changes) add(rows arrow.RecordBatch, signs []int8, at string, limit int) {
	for i := range int(rows.NumRows()) {
		if len(c.Rows) == limit || c.bytes > maxChangeBytes {
			c.More = true
			return
		}
		change := Change{At: at, Retraction: signs != nil && signs[i] < 0}
		for _, column := range rows.Columns() {
			text := view.ResultText(column, i)
			change.Strings = append(change.Strings, text)
			c.bytes += len(text)
		}
		c.Rows = append(c.Rows, change)
	}
}
