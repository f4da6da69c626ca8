package sabot

import (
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

// Then returns a source that reads first to its end and then continues with next. It fills a job with
// the past before it follows live data:
//
//	midnight := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
//	orders := sabot.Then(
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight)},
//	)
//
// The position at which next begins is determined when the job starts for the first time. Rows that
// arrive while first is being read are therefore not lost, provided that next keeps them for that
// long. If it does not, the job stops, see SkipLost. A row that is in both inputs is read twice, see
// ThenAt.
//
// The columns are those that both inputs have with the same type. The splits of first are fixed when
// the job starts, so it must not be a source that looks for new ones. Once first has been read, its
// data may be deleted.
func Then(first, next connectors.Source) connectors.Source { return ThenAt(time.Time{}, first, next) }

// ThenAt is like Then for inputs that overlap. The job gets the rows of first whose event time is
// before at, and the rows of next from at on. Next has to begin early enough for all of the latter:
//
//	sabot.ThenAt(midnight,
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight.Add(-time.Hour))},
//	)
func ThenAt(at time.Time, first, next connectors.Source) connectors.Source {
	if first == nil || next == nil {
		return nil // Job.Source reports it
	}
	if s, ok := first.(sequence); ok { // the splits of first then never have names that a sequence gives
		return sequence{s.first, ThenAt(at, s.next, next), s.at}
	}
	return sequence{first, next, at}
}

// sequence implements connectors.Source and connectors.Discoverer. Its splits are those of the first
// source, the seam, and those of the next source with a prefix.
//
// The seam is a split without rows. It waits for all splits of the first source, and those of the
// next one wait for the seam alone. Without it, each partition of a topic would have to list all
// files in the root. The seam stays in the root, and records that the first source has been read.
type sequence struct {
	first, next connectors.Source
	at          time.Time // where the event times of next begin; zero: unknown
}

const (
	seam       = connectors.SplitID("then")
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

// clips reports whether the source needs the event times of its rows.
func (s sequence) clips() bool {
	next, ok := s.next.(sequence)
	return !s.at.IsZero() || ok && next.clips()
}

// Describe implements connectors.Source.
func (s sequence) Describe(ctx context.Context, env connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	if connectors.IsChangelog(s.first) || connectors.IsChangelog(s.next) {
		return nil, nil, WithKind(Invalid, errors.New("a captured table cannot be chained with another input, because its "+
			"rows can be retracted: read only its inserts (inserts_only: true in a job file, InsertsOnly in Go)"))
	}
	var known []connectors.Split
	if env.Known != nil {
		known = env.Known.Splits
	}
	ours, theirs, over := divide(known)
	columns, splits, err := s.describeFirst(ctx, env, ours, over)
	if err != nil {
		return nil, nil, err
	}
	env = envOfNext(env)
	if env.Known != nil {
		env.Known = &connectors.Known{Schema: env.Known.Schema, Splits: theirs, Archived: archiveOfNext(env.Known.Archived)}
	}
	nextColumns, more, err := s.next.Describe(ctx, env)
	if err != nil {
		return nil, nil, fmt.Errorf("the input that follows: %w", err)
	}
	schema, left := common(columns, nextColumns)
	if schema.NumFields() == 0 {
		return nil, nil, WithKind(Invalid, fmt.Errorf("the input and the one that follows have no column of the same name "+
			"and type: %s", strings.Join(left, "; ")))
	}
	if len(left) > 0 && env.Notice != nil {
		env.Notice("Columns that the job cannot use, because both inputs of a source need them with the same type: " +
			strings.Join(left, "; ") + ".")
	}
	return schema, join(splits, more, over), nil
}

// describeFirst describes the first source. If it has been read, its data may no longer exist, so the
// recorded description is returned.
func (s sequence) describeFirst(ctx context.Context, env connectors.Env, known []connectors.Split, over bool) (
	*arrow.Schema, []connectors.Split, error) {
	if over && env.Known.Schema != nil {
		return env.Known.Schema, known, nil
	}
	endless := fmt.Errorf("the input before the one that follows must end, but %s does not: "+
		"use files without watch, for example", nameOf(s.first))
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
		if sp.ID == seam || strings.HasPrefix(string(sp.ID), nextPrefix) {
			return nil, nil, WithKind(Invalid, fmt.Errorf("the input %q has a name that is reserved: rename it", sp.ID))
		}
	}
	return schema, splits, nil
}

func nameOf(s connectors.Source) string {
	if name := identity(s); name != "" {
		return name
	}
	return fmt.Sprintf("%T", s)
}

// common returns the columns that two sources have with the same type, and describes the others of
// the first one.
func common(first, next *arrow.Schema) (schema *arrow.Schema, left []string) {
	var fields []arrow.Field
	for _, f := range first.Fields() {
		g, ok := next.FieldsByName(f.Name)
		switch {
		case !ok:
			left = append(left, fmt.Sprintf("%q is missing in the one that follows", f.Name))
		case !arrow.TypeEqual(f.Type, g[0].Type):
			left = append(left, fmt.Sprintf("%q is %s in the first and %s in the one that follows", f.Name, f.Type, g[0].Type))
		default:
			f.Nullable = f.Nullable || g[0].Nullable
			fields = append(fields, f)
		}
	}
	return arrow.NewSchema(fields, nil), left
}

// divide returns the splits of both sources, without prefix, and whether the first one has been read.
func divide(splits []connectors.Split) (first, next []connectors.Split, over bool) {
	for _, s := range splits {
		id, follows := strings.CutPrefix(string(s.ID), nextPrefix)
		switch {
		case s.ID == seam:
			over = s.Ended
		case follows:
			next = append(next, withoutPrefix(s, id))
		default:
			first = append(first, s)
		}
	}
	return first, next, over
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

// join returns the splits of a sequence. Over is set if the first source has been read.
func join(first, next []connectors.Split, over bool) []connectors.Split {
	end := connectors.Split{ID: seam, Bounded: true, Ended: over}
	if !over {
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
		if !over {
			after = append(after, seam)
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

// Discover implements connectors.Discoverer. Only the next source can have new splits. Those of the
// first one are listed until all of them have been read, and then leave the root.
func (s sequence) Discover(ctx context.Context, env connectors.Env, known []connectors.Split) ([]connectors.Split, error) {
	d, ok := s.next.(connectors.Discoverer)
	if !ok {
		return nil, errors.New("the source has fixed splits")
	}
	first, next, over := divide(known)
	found, err := d.Discover(ctx, envOfNext(env), next)
	if err != nil {
		return nil, err
	}
	if over {
		first = nil
	}
	return join(first, found, over), nil
}

// DiscoverNew implements connectors.Accumulating. Only splits of the next source are archived.
func (s sequence) DiscoverNew(ctx context.Context, env connectors.Env, known []connectors.Split,
	archived iter.Seq2[connectors.Split, error]) (found connectors.Discovery, err error) {
	d, accumulates := s.next.(connectors.Accumulating)
	first, next, over := divide(known)
	if over {
		first = nil
	}
	if accumulates {
		found, err = d.DiscoverNew(ctx, envOfNext(env), next, archiveOfNext(archived))
		found.Splits = join(first, found.Splits, over)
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

// archiveOfNext returns an archive, which may be nil, as the next source knows it.
func archiveOfNext(archived iter.Seq2[connectors.Split, error]) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		if archived != nil {
			archived(func(s connectors.Split, err error) bool {
				return yield(withoutPrefix(s, strings.TrimPrefix(string(s.ID), nextPrefix)), err)
			})
		}
	}
}

// Open implements connectors.Source. It returns the reader of the source that has the split, with all
// interfaces that the reader implements.
func (s sequence) Open(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	id, follows := strings.CutPrefix(string(split.ID), nextPrefix)
	switch {
	case split.ID == seam:
		return seamReader{}, nil
	case follows:
		return s.next.Open(ctx, envOfNext(env), schema, withoutPrefix(split, id), at)
	}
	return s.first.Open(ctx, env, schema, split, at)
}

// envOfNext returns the environment of the next source. Both sources may share values of the same
// name, which must not be confused.
func envOfNext(env connectors.Env) connectors.Env {
	if share := env.SharedClient; share != nil {
		env.SharedClient = func(key string, open func() (io.Closer, error)) (io.Closer, error) {
			return share(nextPrefix+key, open)
		}
	}
	return env
}

// seamReader reads a split without rows.
type seamReader struct{}

func (seamReader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	return connectors.Chunk{}, io.EOF
}

func (seamReader) Close() error { return nil }
