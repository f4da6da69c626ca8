package connectors

import (
	"context"
	"fmt"
	"iter"
	"time"
)

// Discoverer is a Source whose splits come and go while a job runs: files that arrive in a folder,
// partitions that are added to a topic, shards that are divided.
//
// At a run's first start, the splits come from Describe, which resolves the user's choice of a
// starting point to Split.Start. From then on they come from Discover, also when the job is started
// again; the engine then ignores the splits that Describe returns.
type Discoverer interface {
	Source
	// Discover returns the splits that exist now. Known has the splits of the last checkpoint; Ended
	// is set if a split has been read to its end. New splits are assigned in the order of the result.
	//
	// A split whose ID or Version is not in known is new. It is read from its Start, which should
	// be the beginning: "from the end" applies to the job's first start only, and would lose the
	// rows written before the split was discovered.
	//
	// A known split that is not returned no longer exists. If it had ended, the engine forgets it,
	// unless another split names it in After. A source that would later take it for a new split must
	// therefore keep returning it. If it had not ended, the rest of its rows is lost, and the job stops unless the
	// user accepts the loss. A source that cannot see all of its splits must therefore return an
	// error, never a shorter list. After an error the splits stay as they are, and the engine tries
	// again.
	//
	// Only the process that leads the job calls Discover, from one goroutine at a time: at each start
	// before any split is opened, at the interval Every, and soon after a split has ended. It must
	// not change anything outside the process.
	Discover(ctx context.Context, env Env, known []Split) ([]Split, error)
	// Every returns the interval between two discoveries; zero means 30 seconds. If it is negative, the
	// source is configured with fixed splits, and the engine treats it as if it were no Discoverer. The
	// result must not change.
	Every() time.Duration
}

// Fixed is a Source that knows whether a later run can find more splits. With --until-idle, the
// engine otherwise assumes so, and the source holds the watermark back after its last row.
type Fixed interface {
	Source
	// Fixed reports whether Describe always returns the same splits, such as a single file. The source
	// then ends with these splits. Any goroutine may call it.
	Fixed() bool
}

// Accumulating is a Discoverer whose splits stay when they have been read, such as the files of a
// folder. A checkpoint does not list all of them: the engine moves the splits that have been read to
// an archive.
type Accumulating interface {
	Discoverer
	// DiscoverNew is called in place of Discover. Archived iterates over the archive in ascending
	// byte order of the IDs, and may be used more than once. Its splits have ID, Version, Position and
	// Ended; those archived by early releases lack Version and Position. Its errors must be returned.
	DiscoverNew(ctx context.Context, env Env, known []Split, archived iter.Seq2[Split, error]) (Discovery, error)
}

// OrderedSource is a Source that lists bounded splits from oldest to newest. If its rows reach a sink
// with a key without being aggregated, the engine reads one split at a time, so the newest row wins.
type OrderedSource interface {
	Source
	// StrictOrder reports whether the user has asked for this order. The engine then also keeps it
	// for other sinks, unless the source has an event time, by which splits are merged instead.
	StrictOrder() bool
}

// SetAside is an error of Open or Read that ends one split of a Discoverer while the job continues.
// It may be wrapped. The engine reports the split until a discovery replaces or omits it.
type SetAside struct {
	Err error
	// Interrupted means that the split has moved or changed. It holds the watermark until the next
	// discovery, so that the rows of its successor are not late.
	Interrupted bool
}

func (e *SetAside) Error() string { return e.Err.Error() }
func (e *SetAside) Unwrap() error { return e.Err }

// Fatal is an error of Describe or Discover that only the user can resolve. It may be wrapped. The
// engine retries other discovery errors forever, but stops the job if this one persists for a few
// seconds.
type Fatal struct{ Err error }

func (e *Fatal) Error() string { return e.Err.Error() }
func (e *Fatal) Unwrap() error { return e.Err }

// Discovery is the result of DiscoverNew.
type Discovery struct {
	// Splits has the known splits that still exist, and new ones, as the result of Discover does. Those
	// of the archive are left out.
	Splits []Split
	// Gone has the ids of the archive whose splits no longer exist, in ascending order. The engine
	// forgets them, so that a later split of the same id counts as new.
	Gone []SplitID
	// Pinned has the ids of splits that must not move to the archive.
	Pinned []SplitID
	// More means that there are further new splits. A source may return a part of many new ones, so
	// that checkpoints stay small. The engine asks again when most of them have been read.
	More bool
}

// Lost is the error of Open or Read if rows that follow the position no longer exist, for example
// because the retention of a topic has passed it. It may be wrapped. The job stops and reports the
// loss. If the user accepts it, the engine closes the reader and opens the split again at Next.
//
// A reader must never skip a gap on its own.
type Lost struct {
	After Position // the last position whose successor was asked for
	Next  Position // where the rows that still exist begin
	Rows  int64    // number of lost rows; -1 if unknown
}

// Error describes the loss without naming the split, which the engine adds.
func (l *Lost) Error() string {
	switch {
	case l.Rows < 0:
		return fmt.Sprintf("rows after position %q no longer exist", l.After)
	case l.Rows == 1:
		return fmt.Sprintf("the row after position %q no longer exists", l.After)
	}
	return fmt.Sprintf("%d rows after position %q no longer exist", l.Rows, l.After)
}

// Lag is the part of a split that its reader has not returned yet. A field is -1 if it is unknown,
// as all are while the source cannot be reached: rows may have arrived in the meantime.
type Lag struct {
	Rows   int64         // rows and bad records; for a bounded split, everything up to its end
	Bytes  int64         // size of the data as the source stores it
	Behind time.Duration // how long the oldest unread row has been waiting
	// Uncommitted means that an open transaction hides further rows, which the other fields do not count.
	// A run may end without them, but the split does not become idle, because they would then be late.
	Uncommitted bool
}

// Empty reports whether the reader knows that nothing is left to read.
func (l Lag) Empty() bool { return l.Rows == 0 || l.Rows < 0 && l.Behind == 0 }

// Lagger is implemented by readers that know how much of their split remains. A split without rows
// counts as idle only while its Lag is Empty. If the reader is not a Lagger, an empty Chunk means
// that nothing is left.
type Lagger interface {
	// Lag does no I/O. It may be called from any goroutine, also during Read and after Close.
	Lag() Lag
}

// OutageReporter is implemented by readers that repeat failed requests themselves. A job's status then names
// the cause of the delay.
type OutageReporter interface {
	Lagger
	// Outage returns the error because of which the reader has no new rows, and since when. It is nil
	// if the source answers. Like Lag, it does no I/O and may be called from any goroutine.
	Outage() (since time.Time, err error)
}
