package view

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
)

// Omitted describes the input that is missing from a view. Its method Warnings explains that to a
// reader.
type Omitted = connectors.Omission

// Omitted describes the input missing from the rows that the follower has delivered of a view.
// While the follower is behind, the counts are those of the checkpoint that it reads up to. They
// can change without a step. It may only follow a successful call of Next.
func (f *Follower) Omitted(view int) Omitted {
	t := f.tracks[view]
	omitted := t.view.Omitted
	lastChange, _ := checkpoint.LastChange(t.log)
	if t.cursor.Checkpoint < min(lastChange, t.view.table.repaired) {
		omitted.Uncertain = true
	}
	return omitted
}

// Indexes returns the indexes of a view, as of the same checkpoint as Omitted.
func (f *Follower) Indexes(view int) []*Index { return f.tracks[view].view.Indexes() }

// Omitted describes the input that was missing from the view. If the view has changed since, it
// reports only whether anything can have been.
func (p *Past) Omitted() Omitted {
	for _, piece := range checkpoint.WholePieces(p.log) {
		if p.isLater(piece.Last, piece.LastUs) {
			return Omitted{Uncertain: p.view.Omitted != Omitted{} || p.view.table.repaired >= piece.First}
		}
	}
	return p.view.Omitted
}
