package connectors

import (
	"context"
	"fmt"
	"iter"
	"time"
)

// Discoverer is a Source whose set of splits changes while a job runs, for example through new
// files, new Kafka partitions or resharding.
//
// At a run's first start, the splits come from Describe, which resolves the configured starting
// point to Split.Start. All later splits come from Discover. After a restart, the engine ignores
// the splits that Describe returns.
type Discoverer interface {
	Source
	// Discover returns the splits that currently exist. Known lists the splits in the last
	// checkpoint, with Ended set on finished splits. New splits are assigned in the order returned.
	//
	// A split is new if its ID or Version is not in known. It is read from its Start, which should
	// be the beginning: starting at the end would lose the rows written before the discovery.
	//
	// A known split that is omitted counts as deleted. If it had ended, the engine forgets it,
	// unless another split lists it in After. The source must therefore keep returning any split
	// that it could later mistake for a new one. If the split had not ended, its remaining rows are
	// lost, and the job stops unless the user accepts the loss. A source that cannot list all of
	// its splits must return an error rather than a partial list. The engine then keeps the known
	// splits and retries.
	//
	// Only the leader calls Discover, from one goroutine at a time: at each start before any split
	// is opened, at the interval Every, and soon after a split ends. Discover must have no side
	// effects outside the process.
	Discover(ctx context.Context, env Env, known []Split) ([]Split, error)
	// Every returns the discovery interval. Zero means 30 seconds, and a negative value disables
	// discovery. The result must not change.
	Every() time.Duration
}

// Fixed is a Source that knows whether a later run can find more splits. With --until-idle, the
// engine assumes by default that it can, so a source holds back the watermark after its last row.
type Fixed interface {
	Source
	// Fixed reports whether Describe always returns the same splits, such as a single file. The
	// source then ends with these splits. Any goroutine may call it.
	Fixed() bool
}

// Transient is a Source that may keep no rows once they are committed, such as an HTTP endpoint. A
// dry run does not read it, and a recovery reports its newer rows as lost.
type Transient interface {
	Source
	// Transient reports whether the source, as it is configured, cannot read rows again.
	Transient() bool
}

// IsTransient reports whether a source cannot read committed rows again.
func IsTransient(source any) bool {
	s, ok := source.(Transient)
	return ok && s.Transient()
}

// Accumulating is a Discoverer whose splits still exist after they have been read, such as the
// files in a folder. To keep checkpoints small, the engine moves finished splits to an archive.
type Accumulating interface {
	Discoverer
	// DiscoverNew is called instead of Discover. Archived iterates over the archive in ascending
	// byte order of ID, and may be iterated more than once. Archived splits have ID, Version,
	// Position and Ended, except that early releases stored neither Version nor Position.
	// DiscoverNew must return any error from the iterator.
	DiscoverNew(ctx context.Context, env Env, known []Split, archived iter.Seq2[Split, error]) (Discovery, error)
}

// OrderedSource is a Source that lists bounded splits from oldest to newest. If its rows reach a
// sink with a key without being aggregated, the engine reads one split at a time, so the newest row
// wins.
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
	// Splits lists the new splits and the known splits that still exist, as for Discover. It
	// excludes archived splits.
	Splits []Split
	// Gone lists the archived splits that no longer exist, in ascending order. The engine forgets
	// them, so a later split with the same ID counts as new.
	Gone []SplitID
	// Pinned lists the splits that must not be archived.
	Pinned []SplitID
	// More reports that Splits is one page of a longer list of new splits. Paging keeps checkpoints
	// small. The engine asks again when most of the page has been read.
	More bool
	// Listed is stored in the checkpoint, and returned as Notifications.Listed. It is zero if the
	// source ignores notifications, or needs a full listing next time.
	Listed time.Time
}

// Notifications lets an Accumulating source replace most full listings with lookups of the objects
// that its store has reported as changed.
type Notifications struct {
	// Objects has URLs such as s3://bucket/key, without escapes. They may be repeated, outdated or
	// meant for another source.
	Objects []string
	Listed  time.Time // of the last full listing; zero if one is due
	// ArchivedNear iterates over the archive without reading all of it. It starts a few thousand
	// splits before the ID, or at the beginning.
	ArchivedNear func(SplitID) iter.Seq2[Split, error]
}

// Lost is returned by Open or Read if rows after the position no longer exist, for example because
// a topic's retention has expired. It may be wrapped. The job stops and reports the loss. If the
// user accepts it, the engine closes the reader and reopens the split at Next.
//
// A reader must never skip a gap on its own.
type Lost struct {
	After Position // the position before the gap
	Next  Position // the position after the gap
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

// Lag measures the unread part of a split. A field is -1 if it is unknown. While the source is
// unreachable, all fields are unknown, because rows may have arrived in the meantime.
type Lag struct {
	Rows   int64         // rows and bad records; for a bounded split, everything up to its end
	Bytes  int64         // size of the data as the source stores it
	Behind time.Duration // how long the oldest unread row has been waiting
	// Uncommitted means that an open transaction hides further rows, which the other fields do not
	// count. A run may end without them, but the split does not become idle, because they would
	// then be late.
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

// OutageReporter is implemented by readers that retry failed requests internally. The job's status
// uses it to explain a delay.
type OutageReporter interface {
	Lagger
	// Outage returns the start time and latest error of the current outage, or a nil error if the
	// source is healthy. It does no I/O and may be called from any goroutine.
	Outage() (since time.Time, err error)
}
