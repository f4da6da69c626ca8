package merges

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// stats accumulates the measurements. The amplification fields exclude the warm-up.
type stats struct {
	snapshotBytes int64 // bytes written by snapshots
	expiredRead   int64 // bytes read from segments whose period had expired
	tasks         int

	rowBytes        float64 // size of a live row in the last sample
	snapshots       int
	space, spaceSum float64 // space amplification: maximum, and sum over snapshots
	fanIn           int     // maximum read amplification
	fanInSum        float64 // sum over snapshots of the mean read amplification
	warmed          int64   // bytes that snapshots had written at the end of the warm-up
	warmedAll       int64   // all bytes written by then
	live            int64   // bytes of live rows in the last sample
}

// samples is how many times the live rows are encoded to estimate their size.
const samples = 12

// measure updates the figures after a simulated second.
func (j *job) measure(n int) error {
	warm := j.o.Snapshots / 4
	if n < warm {
		return nil
	}
	t := &j.stats
	if n == warm {
		t.warmed, t.warmedAll = t.snapshotBytes, j.bucket.written
	}
	if every := max(1, (j.o.Snapshots-warm)/samples); (n-warm)%every == 0 || n == j.o.Snapshots-1 {
		size, rows, err := j.encoded()
		if err != nil {
			return err
		}
		t.rowBytes = float64(size) / float64(rows)
		t.live = size
	}
	t.snapshots++
	space := float64(j.bucket.stored) / (t.rowBytes * float64(j.w.count(j.micros())))
	t.space, t.spaceSum = max(t.space, space), t.spaceSum+space
	worst, mean := fanIn(j.manifest)
	t.fanIn, t.fanInSum = max(t.fanIn, worst), t.fanInSum+mean
	return nil
}

// byPartition returns the live rows of each partition.
func (j *job) byPartition() [][]row {
	out := make([][]row, len(j.parts))
	j.w.live(j.micros(), func(x row) {
		h := rowkey.Hash32(rowkey.HashOf(rowkey.AppendInt64(nil, x.key)))
		i, _ := slices.BinarySearchFunc(j.parts, uint64(h), func(r rowkey.Range, h uint64) int {
			if r.Hi <= h {
				return -1
			}
			return 1
		})
		out[i] = append(out[i], x)
	})
	return out
}

// encoded returns the fully compacted size and the number of the live rows.
func (j *job) encoded() (size int64, rows int, err error) {
	for _, all := range j.byPartition() {
		if len(all) == 0 {
			continue
		}
		r := rowsOf(j.spec.Schema, all)
		b, _, err := segment.Encode(nil, j.spec.Schema, r, segment.Sort(r), segment.Options{Codec: segment.LZ4})
		if err != nil {
			return 0, 0, fmt.Errorf("encode live rows: %w", err)
		}
		size += int64(len(b))
		rows += len(all)
	}
	return size, rows, nil
}

// periodOf identifies a period of a partition.
type periodOf struct {
	part   int
	lo, hi int64
}

// fanIn returns how many references a lookup consults: the maximum, and the mean over periods
// and hashes.
func fanIn(manifest *pb.Manifest) (worst int, mean float64) {
	refs := map[periodOf][]*pb.Reference{}
	parts := manifest.Stages[0].Partitions
	for i, p := range parts {
		for _, r := range p.Refs {
			at := periodOf{i, r.PeriodLo, r.PeriodHi}
			refs[at] = append(refs[at], r)
		}
	}
	for at, all := range refs {
		width := uint64(0)
		for _, r := range all {
			depth := 0 // overlap depth; its maximum is always at the start of some reference
			for _, other := range all {
				if other.Lo <= r.Lo && r.Lo < other.Hi {
					depth++
				}
			}
			worst = max(worst, depth)
			width += r.Hi - r.Lo
		}
		mean += float64(width) / float64(parts[at.part].Hi-parts[at.part].Lo)
	}
	return worst, mean / float64(max(1, len(refs)))
}

// check compares the rows in the segments with the live rows. Expired rows may still be stored.
func (j *job) check() error {
	for i, all := range j.byPartition() {
		want := map[string]row{}
		r := rowsOf(j.spec.Schema, all)
		for k, x := range all {
			want[string(r.Key(k))] = x
		}
		if err := j.scan(j.manifest.Stages[0].Partitions[i], func(key []byte, x row) error {
			w, ok := want[string(key)]
			if !ok {
				return nil
			}
			if w.values != x.values {
				return fmt.Errorf("key %x has %v, want %v", key, x.values, w.values)
			}
			delete(want, string(key))
			return nil
		}); err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		for key := range want {
			return fmt.Errorf("partition %d: %d of %d rows are missing, for example key %x", i, len(want), len(all),
				key)
		}
	}
	return nil
}

// scan merges a partition's segments by period and yields the resulting rows.
func (j *job) scan(p *pb.Partition, yield func(key []byte, x row) error) error {
	in := map[periodOf][]objstate.Ref{}
	for _, r := range p.Refs {
		at := periodOf{0, r.PeriodLo, r.PeriodHi}
		in[at] = append(in[at], compaction.Ref(r, j.manifest.Objects))
	}
	for _, refs := range in {
		seg, _, err := objstate.Compact(j.bucket.fetch, refs, true)
		if err != nil || len(seg) == 0 {
			return err
		}
		r, err := segment.OpenBytes(bytes.Clone(seg))
		if err != nil {
			return err
		}
		if err := r.Scan(0, 1<<32, func(rows *segment.Rows) error {
			for i := range rows.Len() {
				var x row
				for c := range x.values {
					x.values[c] = rows.Cols[c].Ints[i]
				}
				if err := yield(rows.Key(i), x); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
