package status

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
)

func inSeconds(us int64) float64 { return (time.Duration(us) * time.Microsecond).Seconds() }

// known returns n, or nil if n is negative, which stands for unknown.
func known(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

func knownSeconds(us int64) *float64 {
	if us < 0 {
		return nil
	}
	s := inSeconds(us)
	return &s
}

// greater returns the greater of known, which may be nil, and x.
func greater[N int64 | float64](known *N, x N) *N {
	if known != nil && *known >= x {
		return known
	}
	return &x
}

// Committed derives a status from a manifest, for use when no coordinator is reachable. Mirrored
// tables get the given lag, which either comes from health.Freshness or is negative.
func Committed(manifest *pb.Manifest, now time.Time, lag time.Duration) *Job {
	r := &controlpb.StatusReply{Manifest: manifest, NowUs: now.UnixMicro()}
	r.Slow = checkpoint.SlowSinks(manifest, now)
	if more := len(r.Slow) - maxSlowSinks; more > 0 {
		r.Slow = append(r.Slow[:maxSlowSinks], fmt.Sprintf("... and %d more like that", more))
	}
	for src, s := range checkpoint.Splits(manifest) {
		x := &controlpb.SplitStatus{
			Source:       src.Name,
			Id:           s.Id,
			Group:        s.Group,
			Rows:         s.Rows,
			LagRows:      -1,
			LagBytes:     -1,
			LagUs:        -1,
			WatermarkUs:  s.WatermarkUs,
			HasWatermark: s.HasWatermark,
			Ended:        s.Ended,
			Idle:         s.Idle,
		}
		if s.Bounded {
			x.LagBytes = int64(float64(s.Bytes) * max(0, 1-s.Done))
		}
		r.Splits = append(r.Splits, x)
	}
	lags := map[string]float64{}
	if lag >= 0 {
		for _, src := range manifest.Sources {
			lags[src.Name] = lag.Seconds()
		}
	}
	s := convert(r, lags)
	s.FromBucket = true
	return s
}

// maxSlowSinks is the number of slow sinks that a status lists. A mirror may have thousands.
const maxSlowSinks = 3

// Of converts a coordinator's reply to a status.
func Of(r *controlpb.StatusReply) *Job {
	lags := map[string]float64{}
	for _, x := range r.Splits {
		if x.LagUs >= 0 {
			lags[x.Source] = inSeconds(x.LagUs)
		}
	}
	return convert(r, lags)
}

// convert is Of with the lags of mirrored tables, by source.
func convert(r *controlpb.StatusReply, lags map[string]float64) *Job {
	sum := checkpoint.Summarize(r.Manifest)
	mirrored := mirrors.Describe(mirrors.Planned(r.Manifest), r.Manifest, lags)
	// The lists start empty rather than nil, so that JSON clients see [] instead of null.
	s := &Job{
		Job:            r.Manifest.Job,
		Run:            r.Manifest.Run,
		Term:           r.Manifest.Term,
		Epoch:          r.Manifest.Epoch,
		CommitAge:      inSeconds(r.NowUs - r.Manifest.CommittedUs),
		CommitInFlight: inSeconds(r.CommitUs),
		RowsRead:       sum.RowsRead,
		RowsLate:       sum.RowsLate,
		RowsDead:       sum.RowsDead,
		RowsLost:       sum.RowsLost,
		RowsFailing:    sum.RowsFailing,
		Watermark:      sum.Watermark,
		Ended:          sum.Ended,
		Moving:         r.Moving,
		Stuck:          append([]string{}, r.Stuck...),
		Slow:           append([]string{}, r.Slow...),
		HotKeys:        r.HotKeys,
		Warnings:       sum.Warnings,
		Mirrors:        mirrored,
		Results:        checkpoint.SummarizeResults(r.Manifest),
		Building:       sum.Building,
		Workers:        []Worker{},
		Splits:         []Split{},
		Partitions:     []Partition{},
		Report:         health.Assess(r.Manifest, time.UnixMicro(r.NowUs)),
		CommittedUs:    r.Manifest.CommittedUs,
		ExchangeBytes:  r.ShuffledBytes,
	}
	of := map[uint32]int{} // index into s.Workers, by group
	for _, w := range r.Workers {
		if w.HasGroup {
			of[w.Group] = len(s.Workers)
			for _, log := range w.Load.GetRetainedLogs() {
				s.RetainedLogs = append(s.RetainedLogs, RetainedLog{log.Source, log.Holder, log.Bytes, log.Limit})
			}
		}
		s.Workers = append(s.Workers, workerOf(w))
	}
	// Attribute splits and partitions to the workers that own their groups.
	for _, x := range r.Splits {
		y := Split{
			Source:    x.Source,
			ID:        x.Id,
			Rows:      x.Rows,
			LagRows:   known(x.LagRows),
			LagBytes:  known(x.LagBytes),
			Lag:       knownSeconds(x.LagUs),
			Watermark: checkpoint.WatermarkText(checkpoint.WatermarkOf(x)),
			Ended:     x.Ended,
			Idle:      x.Idle,
			Stalled:   inSeconds(x.StillUs),
		}
		if i, ok := of[x.Group]; ok {
			y.Worker = s.Workers[i].Name
			s.Workers[i].add(y)
		}
		s.Splits = append(s.Splits, y)
	}
	for st, p := range checkpoint.Partitions(r.Manifest) {
		first, n := checkpoint.IndexOf(st, p)
		y := Partition{
			Stage:      st.Id,
			Partition:  first,
			Partitions: n,
			Lo:         p.Lo,
			Hi:         p.Hi,
			Watermark:  checkpoint.WatermarkText(checkpoint.WatermarkOf(p)),
			StateBytes: bytesOf(p),
			Segments:   len(p.Refs),
		}
		if i, ok := of[p.Group]; ok {
			w := &s.Workers[i]
			y.Worker = w.Name
			w.Partitions += n
			w.StateBytes += y.StateBytes
		}
		s.Partitions = append(s.Partitions, y)
	}
	return s
}

// bytesOf estimates the size of a partition's state. Small shared segments count in full.
func bytesOf(p *pb.Partition) (n int64) {
	for _, r := range p.Refs {
		n += int64(float64(r.Length) * checkpoint.ShareOf(r))
	}
	return n
}

func workerOf(w *controlpb.WorkerStatus) Worker {
	s := Worker{
		Name:         w.Name,
		ID:           w.Id,
		HasGroup:     w.HasGroup,
		Group:        w.Group,
		Leaving:      w.Leaving,
		Unsent:       w.Progress.GetBytes(),
		HeartbeatAge: inSeconds(w.SilentUs),
		Snapshot:     w.OpenSnapshot,
		SnapshotFor:  inSeconds(w.OpenUs),
		Ended:        w.Progress.GetEnded(),
		Lanes:        []Lane{},
	}
	// A worker that has not reported its load yet is still listed, without measurements.
	l := w.Load
	if l == nil {
		return s
	}
	s.LoadAge, s.SnapshotPhase, s.Outage, s.OutageFor = knownSeconds(w.LoadUs), l.SnapshotPhase, l.Outage,
		inSeconds(l.OutageUs)
	for _, x := range l.Lanes {
		operators := map[string]float64{}
		for _, o := range x.Operators {
			operators[o.Name] = o.Busy
		}
		s.Lanes = append(s.Lanes, Lane{
			x.Stage,
			x.Lane,
			x.Busy,
			x.Blocked,
			x.Throttled,
			x.Full,
			checkpoint.WatermarkText(checkpoint.WatermarkOf(x)),
			operators,
		})
		// Take the maximum, because an average would hide a single saturated lane.
		s.Busy, s.Blocked = greater(s.Busy, x.Busy), greater(s.Blocked, x.Blocked)
		// Only keyed lanes, which have a hash range, report how full their input queues are.
		if x.Hi > 0 {
			s.Queue = greater(s.Queue, x.Full)
		}
	}
	return s
}

// add adds a split to the totals of its worker.
func (w *Worker) add(s Split) {
	if s.Ended {
		return
	}
	w.Splits++
	if s.LagRows != nil {
		sum := *s.LagRows
		if w.LagRows != nil {
			sum += *w.LagRows
		}
		w.LagRows = &sum
	}
	if s.Lag != nil {
		w.Lag = greater(w.Lag, *s.Lag)
	}
}
