package sabot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
)

// Then returns a source that reads first to its end and then switches to next, like Flink's
// hybrid source. Use it to backfill from an archive before following live data:
//
//	midnight := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
//	orders := sabot.Then(
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight)},
//	)
//
// The start position of next is fixed at the job's first start, so rows that arrive during the
// backfill are not missed. If next deletes them before they are read, the job stops; see
// [SkipLost]. Rows in both inputs are read twice; use [ThenAt] to avoid that.
//
// The source has the columns whose names and types match in both inputs. first must be bounded and
// must not watch for new splits. Its data may be deleted once it has been read.
func Then(first, next connectors.Source) connectors.Source { return ThenAt(time.Time{}, first, next) }

// ThenAt is like [Then] for overlapping inputs. It takes the rows with an event time before at from
// first, and all other rows from next. The source needs [EventTime], and next must start early
// enough:
//
//	sabot.ThenAt(midnight,
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight.Add(-time.Hour))},
//	)
func ThenAt(at time.Time, first, next connectors.Source) connectors.Source {
	if first == nil || next == nil {
		return nil // Job.Source reports it
	}
	if s, ok := first.(sequence); ok { // nest to the right, so that first never has reserved split IDs
		return sequence{s.first, ThenAt(at, s.next, next), s.at}
	}
	return sequence{first, next, at}
}

// sequence chains two sources. Its splits are the first source's splits, a handoff split, and the
// next source's splits with prefixed IDs.
//
// The handoff split is empty. It depends on every split of the first source, and the next source's
// splits depend only on it, which keeps the number of dependencies in the manifest linear. Once
// ended, it records that the first source is finished.
type sequence struct {
	first, next connectors.Source
	at          time.Time // event time of the switch; zero if unset
}

const (
	handoff    = connectors.SplitID("then")
	nextPrefix = "then:"
)

// Identity implements connectors.Identifier.
func (s sequence) Identity() string {
	text := identity(s.first) + " then " + identity(s.next)
	if !s.at.IsZero() {
		text += " from " + s.at.UTC().Format(time.RFC3339Nano)
	}
	return text
}

// TimeBounds implements connectors.TimeBounded.
func (s sequence) TimeBounds(split connectors.SplitID) (from, until time.Time) {
	id, follows := strings.CutPrefix(string(split), nextPrefix)
	source := s.first
	if follows {
		source = s.next
	}
	if c, ok := source.(connectors.TimeBounded); ok {
		from, until = c.TimeBounds(connectors.SplitID(id))
	}
	switch {
	case s.at.IsZero():
	case follows && from.Before(s.at):
		from = s.at
	case !follows && (until.IsZero() || until.After(s.at)):
		until = s.at
	}
	return from, until
}

// hasTimeBounds reports whether the source filters by event time, and so requires it.
func (s sequence) hasTimeBounds() bool {
	next, ok := s.next.(sequence)
	return !s.at.IsZero() || ok && next.hasTimeBounds()
}

// Describe implements connectors.Source.
func (s sequence) Describe(ctx context.Context, env connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	if connectors.IsChangelog(s.first) || connectors.IsChangelog(s.next) {
		return nil, nil, WithKind(Invalid, errors.New("a captured table cannot be chained with another input, "+
			"because its rows can be retracted: read only its inserts "+
			"(inserts_only: true in a job file, InsertsOnly in Go)"))
	}
	var known []connectors.Split
	if env.Known != nil {
		known = env.Known.Splits
	}
	ours, theirs, firstDone := separateSplits(known)
	columns, splits, err := s.describeFirst(ctx, env, ours, firstDone)
	if err != nil {
		return nil, nil, err
	}
	// The next source is described now, so that its start position is fixed before the backfill.
	env = envOfNext(env)
	if env.Known != nil {
		env.Known = &connectors.Known{Schema: env.Known.Schema, Splits: theirs,
			Archived: archiveOfNext(env.Known.Archived)}
	}
	nextColumns, more, err := s.next.Describe(ctx, env)
	if err != nil {
		return nil, nil, fmt.Errorf("the next input: %w", err)
	}
	schema, omitted := commonColumns(columns, nextColumns)
	if schema.NumFields() == 0 {
		return nil, nil, WithKind(Invalid, fmt.Errorf("the first and the next input have no column of the same name "+
			"and type: %s", strings.Join(omitted, "; ")))
	}
	if len(omitted) > 0 && env.Notice != nil {
		env.Notice("These columns are unavailable, because they differ between the source's inputs: " +
			strings.Join(omitted, "; ") + ".")
	}
	return schema, combineSplits(splits, more, firstDone), nil
}

// describeFirst describes the first source. Once it is finished, its data may have been deleted, so
// the recorded description is used.
func (s sequence) describeFirst(ctx context.Context, env connectors.Env, known []connectors.Split, firstDone bool) (
	*arrow.Schema, []connectors.Split, error) {
	if firstDone && env.Known.Schema != nil {
		return env.Known.Schema, known, nil
	}
	endless := fmt.Errorf("the first input must end, but %s does not: "+
		"use files without watch, for example", cmp.Or(identity(s.first), fmt.Sprintf("%T", s.first)))
	if d, ok := s.first.(connectors.Discoverer); ok && d.Every() >= 0 {
		return nil, nil, WithKind(Invalid, endless)
	}
	if env.Known != nil {
		env.Known = &connectors.Known{Schema: env.Known.Schema, Splits: known}
	}
	schema, splits, err := s.first.Describe(ctx, env)
	if err != nil {
		return nil, nil, err
	}
	for _, sp := range splits {
		if !sp.Bounded {
			return nil, nil, WithKind(Invalid, endless)
		}
		if sp.ID == handoff || strings.HasPrefix(string(sp.ID), nextPrefix) {
			return nil, nil, WithKind(Invalid, fmt.Errorf("the input %q has a reserved name: rename it", sp.ID))
		}
	}
	return schema, splits, nil
}

// commonColumns intersects two schemas by name and type, and explains each omitted column of first.
func commonColumns(first, next *arrow.Schema) (schema *arrow.Schema, omitted []string) {
	var fields []arrow.Field
	for _, f := range first.Fields() {
		g, ok := next.FieldsByName(f.Name)
		switch {
		case !ok:
			omitted = append(omitted, fmt.Sprintf("%q is missing from the next input", f.Name))
		case !arrow.TypeEqual(f.Type, g[0].Type):
			omitted = append(omitted, fmt.Sprintf("%q is %s in the first input and %s in the next",
				f.Name, f.Type, g[0].Type))
		default:
			f.Nullable = f.Nullable || g[0].Nullable
			fields = append(fields, f)
		}
	}
	return arrow.NewSchema(fields, nil), omitted
}

// separateSplits reverses combineSplits.
func separateSplits(splits []connectors.Split) (first, next []connectors.Split, firstDone bool) {
	for _, s := range splits {
		id, follows := strings.CutPrefix(string(s.ID), nextPrefix)
		switch {
		case s.ID == handoff:
			firstDone = s.Ended
		case follows:
			next = append(next, withoutPrefix(s, id))
		default:
			first = append(first, s)
		}
	}
	return first, next, firstDone
}

func withoutPrefix(s connectors.Split, id string) connectors.Split {
	s.ID = connectors.SplitID(id)
	var after []connectors.SplitID
	for _, a := range s.After {
		if id, ok := strings.CutPrefix(string(a), nextPrefix); ok {
			after = append(after, connectors.SplitID(id))
		}
	}
	s.After = after
	return s
}

// combineSplits builds the splits of a sequence from the splits of both sources.
func combineSplits(first, next []connectors.Split, firstDone bool) []connectors.Split {
	end := connectors.Split{ID: handoff, Bounded: true, Ended: firstDone}
	if !firstDone {
		for _, s := range first {
			end.After = append(end.After, s.ID)
		}
	}
	out := append(slices.Clone(first), end)
	for _, s := range next {
		var after []connectors.SplitID
		for _, id := range s.After {
			after = append(after, nextPrefix+id)
		}
		if !firstDone {
			after = append(after, handoff)
		}
		s.ID, s.After = nextPrefix+s.ID, after
		if s.Replaces != "" {
			s.Replaces = nextPrefix + s.Replaces
		}
		out = append(out, s)
	}
	return out
}

// Every implements connectors.Discoverer.
func (s sequence) Every() time.Duration {
	if d, ok := s.next.(connectors.Discoverer); ok {
		return d.Every()
	}
	return -1
}

// Discover implements connectors.Discoverer. Only the next source can have new splits. The first
// source's splits leave the manifest once all of them have been read.
func (s sequence) Discover(
	ctx context.Context, env connectors.Env, known []connectors.Split,
) ([]connectors.Split, error) {
	d, ok := s.next.(connectors.Discoverer)
	if !ok {
		return nil, errors.New("the source has fixed splits")
	}
	first, next, firstDone := separateSplits(known)
	found, err := d.Discover(ctx, envOfNext(env), next)
	if err != nil {
		return nil, err
	}
	if firstDone {
		first = nil
	}
	return combineSplits(first, found, firstDone), nil
}

// DiscoverNew implements connectors.Accumulating. Only splits of the next source are archived.
func (s sequence) DiscoverNew(ctx context.Context, env connectors.Env, known []connectors.Split,
	archived iter.Seq2[connectors.Split, error]) (found connectors.Discovery, err error) {
	d, accumulates := s.next.(connectors.Accumulating)
	first, next, firstDone := separateSplits(known)
	if firstDone {
		first = nil
	}
	if accumulates {
		found, err = d.DiscoverNew(ctx, envOfNext(env), next, archiveOfNext(archived))
		found.Splits = combineSplits(first, found.Splits, firstDone)
	} else {
		found.Splits, err = s.Discover(ctx, env, known)
	}
	for _, ids := range [][]connectors.SplitID{found.Gone, found.Pinned} {
		for i := range ids {
			ids[i] = nextPrefix + ids[i]
		}
	}
	for _, split := range found.Splits {
		if !accumulates || !strings.HasPrefix(string(split.ID), nextPrefix) {
			found.Pinned = append(found.Pinned, split.ID)
		}
	}
	return found, err
}

// archiveOfNext strips the ID prefix from an archive, which may be nil.
func archiveOfNext(archived iter.Seq2[connectors.Split, error]) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		if archived != nil {
			archived(func(s connectors.Split, err error) bool {
				return yield(withoutPrefix(s, strings.TrimPrefix(string(s.ID), nextPrefix)), err)
			})
		}
	}
}

// Open implements connectors.Source. Readers are not wrapped, to preserve their optional
// interfaces.
func (s sequence) Open(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	id, follows := strings.CutPrefix(string(split.ID), nextPrefix)
	switch {
	case split.ID == handoff:
		return emptyReader{}, nil
	case follows:
		return s.next.Open(ctx, envOfNext(env), schema, withoutPrefix(split, id), at)
	}
	return s.first.Open(ctx, env, schema, split, at)
}

// envOfNext gives the next source its own namespace for shared clients.
func envOfNext(env connectors.Env) connectors.Env {
	if outer := env.Notifications; outer != nil {
		env.Notifications = new(*outer)
		env.Notifications.ArchivedNear = func(id connectors.SplitID) iter.Seq2[connectors.Split, error] {
			return archiveOfNext(outer.ArchivedNear(nextPrefix + id))
		}
	}
	if shared := env.SharedClient; shared != nil {
		env.SharedClient = func(key string, open func() (io.Closer, error)) (io.Closer, error) {
			return shared(nextPrefix+key, open)
		}
	}
	return env
}

// emptyReader reads the handoff split.
type emptyReader struct{}

func (emptyReader) Read(ctx context.Context) (connectors.Chunk, error) {
	return connectors.Chunk{}, cmp.Or(ctx.Err(), io.EOF)
}

func (emptyReader) Close() error { return nil }

// Redecode implements connectors.Redecoder.
func (s sequence) Redecode(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.SplitID) (
	connectors.RedecodeFunc, error) {
	source := s.first
	id, follows := strings.CutPrefix(string(split), nextPrefix)
	if follows {
		source, env = s.next, envOfNext(env)
	}
	if r, ok := source.(connectors.Redecoder); ok {
		return r.Redecode(ctx, env, schema, connectors.SplitID(id))
	}
	return nil, fmt.Errorf("%T cannot decode a record again", source)
}

// DeclaresColumns implements connectors.Declarer.
func (s sequence) DeclaresColumns() bool { return connectors.DeclaresColumns(s.first) }
