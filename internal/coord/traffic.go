package coord

import (
	"maps"
	"math"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

const (
	// rateMemory is the time constant of the moving average of a split's arrival rate.
	rateMemory = 10 * time.Second
	// maxLagGap is how long a lag may be unknown without distorting the arrival rate.
	maxLagGap = 3 * time.Second
	// openingTime is how long after a start a reader may need to learn its lag.
	openingTime = time.Minute
)

// traffic remembers how rows arrive in the splits. Unlike an observation, it survives restarts and
// the loss of workers, which is when the assignor needs it.
type traffic struct {
	inflows     map[splitKey]inflow
	rowsPerByte map[string]float64 // by source, as of its last discovery
	started     time.Time          // of the generation
	corrections int                // how often an unknown lag has become known
}

// inflow is the traffic of an unbounded split.
type inflow struct {
	end       int64     // rows that have arrived, read or not; a restart does not change it
	at        time.Time // of the last report
	knownAt   time.Time // of the last report with a lag in rows; zero: none
	hasLagged bool      // some readers know their lag only if it is zero

	rows, seconds float64 // exponentially decaying sums, whose ratio is the arrival rate
}

// observe adds a worker's new load report.
func (t *traffic) observe(manifest *pb.Manifest, w *member) {
	for src, s := range checkpoint.SplitsOf(manifest, w.group) {
		k := splitKey{src.Name, s.Id}
		if l := w.observed.splits[k]; l != nil && !s.Bounded {
			t.inflows[k] = t.next(t.inflows[k], l, w.observed.at)
		}
	}
}

func (t *traffic) next(was inflow, l *pb.SplitLoad, now time.Time) inflow {
	s := was
	s.at = now
	s.end = max(was.end, l.Rows)
	if l.LagRows >= 0 {
		s.end = l.Rows + l.LagRows
		s.knownAt = now
		s.hasLagged = s.hasLagged || l.LagRows > 0
	}
	if s.hasLagged && l.LagRows < 0 {
		return s // Rows may be arriving unseen.
	}
	wasUnknown := was.knownAt.Before(was.at) || was.knownAt.Before(t.started)
	if s.hasLagged && wasUnknown && now.Sub(was.knownAt) > maxLagGap {
		// The lag of a split that has been added to a running job is new input. Any other is old.
		if !was.knownAt.IsZero() || now.Sub(t.started) < openingTime {
			t.corrections++
		}
		return s
	}
	if !was.at.IsZero() {
		seconds := now.Sub(was.at).Seconds()
		decay := math.Exp(-seconds / rateMemory.Seconds())
		s.rows = s.rows*decay + float64(s.end-was.end)
		s.seconds = s.seconds*decay + seconds
	}
	return s
}

// retire must precede a discovery, which may remove ended splits from the manifest.
func (t *traffic) retire(splits []SplitStatus) {
	t.rowsPerByte = t.densities(splits)
	for _, s := range splits {
		if s.Ended {
			delete(t.inflows, splitKey{s.Source, s.ID})
		}
	}
}

// densities is like rowsPerByte, but includes the sources whose finished files are no longer listed.
func (t *traffic) densities(splits []SplitStatus) map[string]float64 {
	all := map[string]float64{}
	maps.Copy(all, t.rowsPerByte)
	maps.Copy(all, rowsPerByte(splits))
	return all
}

// lag returns the unread rows of a split as last known, or -1 if they have never been known.
func (t *traffic) lag(s SplitStatus, densities map[string]float64) int64 {
	rows := s.unreadRows(densities)
	if last := t.inflows[splitKey{s.Source, s.ID}]; rows < 0 && last.hasLagged && !s.Ended {
		return max(0, last.end-s.Rows)
	}
	return rows
}

// Input sums up the splits of all sources.
type Input struct {
	Rows int64 // read since the run began, including those of splits that are no longer listed
	Lag  int64 // unread rows, as last known
	// Basis changes when an unknown lag becomes known. The growth of Rows plus Lag is the number of
	// rows that have arrived, but only between two values with the same Basis.
	Basis int
}

func (t *traffic) input(manifest *pb.Manifest, splits []SplitStatus) Input {
	densities := t.densities(splits)
	in := Input{Basis: t.corrections + len(densities)}
	for _, src := range manifest.Sources {
		in.Rows += src.PastRows
	}
	for _, s := range splits {
		in.Rows += s.Rows
		in.Lag += max(0, t.lag(s, densities))
	}
	return in
}

// demands holds the rows that each open split must read to catch up within demandHorizon. It omits
// the splits of which nothing is known.
type demands map[splitKey]float64

const (
	demandHorizon = time.Minute
	// assumedRowBytes makes files comparable with other splits before any of them has been read.
	assumedRowBytes = 100
)

func (t *traffic) demands(splits []SplitStatus) demands {
	all := demands{}
	densities := t.densities(splits)
	for _, s := range splits {
		if s.Ended {
			continue
		}
		k := splitKey{s.Source, s.ID}
		if lag := t.lag(s, densities); lag >= 0 {
			all[k] = float64(lag)
		} else if s.LagBytes >= 0 {
			all[k] = float64(s.LagBytes) / assumedRowBytes
		}
		if x := t.inflows[k]; x.seconds > 0 {
			all[k] += max(0, x.rows) / x.seconds * demandHorizon.Seconds()
		}
	}
	return all
}
