package cost

import (
	"fmt"
	"math"
	"time"
)

// Requests for one commit of an Iceberg table with an updated row, averaged over its maintenance.
const (
	commitWrites = 8
	commitReads  = 20
)

const (
	// commitTime is the assumed latency of these requests. Through a catalog, a mirror has
	// parallelCommits small commits under way, or parallelCopies large ones.
	commitTime      = 10 * tripTime
	parallelCommits = 16
	parallelCopies  = 4
	// rollAge is the default time between the commits of a table in a long-running job.
	rollAge = time.Minute
	// An invocation connects to the database, and then spends some time on each table, even an idle
	// one.
	connectTime = 250 * time.Millisecond
	tableTime   = 2 * time.Millisecond
	// copyRate is the assumed speed of a copy, in bytes of the database per CPU second.
	copyRate = 20e6
	// compression is the assumed size of a table in Parquet, with its recent snapshots, relative to
	// the database.
	compression = 0.4
	// copyPart is the size at which a first copy is committed.
	copyPart = 128 << 20
)

// Mirror describes a database that a job mirrors to Iceberg tables in S3.
type Mirror struct {
	Tables float64
	Busy   float64 // the tables over which the changes are evenly spread; 0: a tenth of them, but at least three
	Bytes  float64 // of all tables, in the database
}

func (m *Mirror) busy() float64 {
	if m.Busy == 0 {
		return min(m.Tables, max(3, math.Round(m.Tables/10)))
	}
	return min(m.Tables, m.Busy)
}

// commits returns the number of commits per month, if each table with a change has one in every
// interval.
func (m *Mirror) commits(rate float64, interval time.Duration) float64 {
	if m == nil || m.Tables == 0 {
		return 0
	}
	// The changes of a table are a Poisson process, so this is the chance that an interval has any.
	changed := -math.Expm1(-rate * interval.Seconds() / m.busy())
	return perMonth(interval) * m.busy() * changed
}

// seconds returns the time that the mirror adds to the invocations of a month.
func (m *Mirror) seconds(invocations, commits float64) float64 {
	if m == nil {
		return 0
	}
	return invocations*m.Tables*tableTime.Seconds() +
		commits*commitTime.Seconds()/min(parallelCommits, max(1, m.busy()))
}

const commitPrice = commitWrites*writeRequest + commitReads*readRequest

func (m *Mirror) items(commits float64) []Item {
	if m == nil {
		return nil
	}
	return []Item{
		{"S3: commits of Iceberg tables", commits * commitPrice},
		{"S3: storage of the lake", m.Bytes * compression / (1 << 30) * storageGB},
	}
}

// FirstCopy returns the one-time cost of the first copy on Lambda, and how long it takes. A cluster
// pays for its workers anyway.
func (m *Mirror) FirstCopy() (dollars float64, takes time.Duration) {
	commits := 2*m.Tables + m.Bytes*compression/copyPart // the first one creates the table
	seconds := m.Bytes/copyRate + commits*commitTime.Seconds()/parallelCopies
	return seconds*lambdaSecond() + commits*commitPrice, time.Duration(seconds) * time.Second
}

// Assumptions describes the model for the reader of an estimate.
func (m *Mirror) Assumptions() string {
	return fmt.Sprintf("Assumes that the changes fall on %.0f of %.0f tables (--busy-tables), each of which "+
		"costs %d writes and %d reads per commit, that the lake takes %.0f %% of the database's size, "+
		"and that a copy reads %.0f MB per second.",
		m.busy(), m.Tables, commitWrites, commitReads, 100*compression, copyRate/1e6)
}
