package checkpoint

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// ExchangeCursor holds a group's read positions in one stage. It is not safe for concurrent use.
type ExchangeCursor struct {
	Stage uint32
	Parts []*PartitionCursor // ascending by hash
}

// PartitionCursor holds the last snapshot that a partition has read from each sending group.
type PartitionCursor struct {
	Lo, Hi uint64
	Read   map[uint32]uint64
}

// NewExchangeCursor returns the read positions of a group's partitions as of manifest.
func NewExchangeCursor(manifest *pb.Manifest, stage, group uint32) *ExchangeCursor {
	r := &ExchangeCursor{Stage: stage}
	for st, p := range PartitionsOf(manifest, group) {
		if st.Id != stage {
			continue
		}
		x := &PartitionCursor{Lo: p.Lo, Hi: p.Hi, Read: map[uint32]uint64{}}
		for _, in := range p.Inputs {
			x.Read[in.Group] = in.Snapshot
		}
		r.Parts = append(r.Parts, x)
	}
	return r
}

// Next returns the oldest exchange that some partition has not read, or nil.
func (r *ExchangeCursor) Next(manifest *pb.Manifest) *pb.Exchange {
	var least *pb.Exchange
	for _, e := range manifest.Exchanges {
		if e.Stage != r.Stage || least != nil && least.Snapshot <= e.Snapshot {
			continue
		}
		if slices.ContainsFunc(r.Parts, func(p *PartitionCursor) bool { return p.Read[e.Group] < e.Snapshot }) {
			least = e
		}
	}
	return least
}

// Done records that all partitions have read everything that a group sent to the stage at a
// snapshot.
func (r *ExchangeCursor) Done(group uint32, snapshot uint64) {
	for _, p := range r.Parts {
		p.Read[group] = max(p.Read[group], snapshot)
	}
}

// Wants reports whether some partition still has to read a block of an exchange.
func (r *ExchangeCursor) Wants(e *pb.Exchange, b *pb.Block) bool {
	return slices.ContainsFunc(r.Parts, func(p *PartitionCursor) bool {
		return p.Lo < b.Hi && b.Lo < p.Hi && p.Read[e.Group] < e.Snapshot
	})
}

// Span returns the smallest range of blocks [from,to) that includes all wanted blocks, and its byte
// range in the object.
func (r *ExchangeCursor) Span(e *pb.Exchange) (from, to int, off, n int64) {
	at := e.Offset
	for i, b := range e.Blocks {
		if r.Wants(e, b) {
			if from == to {
				from, off, n = i, at, 0
			}
			to = i + 1
			n = at + b.Length - off
		}
		at += b.Length
	}
	return from, to, off, n
}

// Takes reports whether a row's hash belongs to a partition that has not read the exchange.
func (r *ExchangeCursor) Takes(e *pb.Exchange, hash uint32) bool {
	i, found := slices.BinarySearchFunc(r.Parts, uint64(hash), func(p *PartitionCursor, h uint64) int {
		return cmp.Compare(p.Lo, h)
	})
	if !found {
		i--
	}
	return i >= 0 && uint64(hash) < r.Parts[i].Hi && r.Parts[i].Read[e.Group] < e.Snapshot
}

// Inputs returns the partition's read positions for a report, ordered by group.
func (p *PartitionCursor) Inputs() (out []*pb.Input) {
	for g, snapshot := range p.Read {
		out = append(out, &pb.Input{Group: g, Snapshot: snapshot})
	}
	slices.SortFunc(out, func(a, b *pb.Input) int { return cmp.Compare(a.Group, b.Group) })
	return out
}
