package iceberg

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Sink writes rows to a table of format 2, exactly once. Each snapshot has the job's result as of one
// checkpoint. Columns are matched by name at first, and then followed by their field ids. Columns that the
// rows lack are null.
//
// A Sink caches connections and metadata, so use it by pointer.
type Sink struct {
	Table
	// Key lists the columns that identify a row. A row replaces the stored row with the same key, or
	// removes it if the operation is connectors.OpDelete. Without a key, rows are appended.
	Key []string
	// Create creates a missing table and namespace, and adds and widens columns. Without a catalog, it is
	// always on.
	Create bool
	// PartitionBy lists the partition fields of a new table: columns, year(c), month(c), day(c), hour(c),
	// bucket(n, c) or truncate(n, c). An existing table must agree, unless the list is empty. A mirror changes
	// the partitioning instead.
	PartitionBy []string
	// RollAge is the time between commits. It defaults to one minute.
	RollAge time.Duration
	// RollBytes is the size at which rows are committed earlier, and the target size of files. It defaults
	// to 128 MiB.
	RollBytes int64
	// Maintain says whether the sink compacts files and expires snapshots. If it is nil, the sink maintains
	// only a table that Sabot has created. S3 Tables always maintains its tables itself.
	Maintain *bool
	// KeepSnapshots is the least age at which snapshots expire. The table's own retention settings apply
	// too. Without either, the age is 24 hours if Sabot has created the table, and otherwise five days.
	KeepSnapshots time.Duration

	// mirrored is set by Mirroring. The table then follows the columns and the key of the outputs. The sink matches
	// columns by name, and depends on neither the table's UUID nor its field ids, which it changes itself.
	mirrored *connectors.MirrorTarget

	memory int64 // replaces the memory limit of the process in tests

	poolOnce sync.Once
	pool     *tablePool // see tables

	mu    sync.Mutex // held during with
	cache *fileCache // of the table that with has borrowed
}

// Mirroring implements connectors.MirrorSink. URL, Name and PartitionBy may have placeholders.
func (s *Sink) Mirroring(target connectors.MirrorTarget) connectors.Sink {
	s.poolOnce.Do(func() { s.pool = newMirrorPool(s) })
	m := &Sink{Table: s.Table, Key: target.Key, Create: true, RollAge: s.RollAge, RollBytes: s.RollBytes,
		Maintain: s.Maintain, KeepSnapshots: s.KeepSnapshots, mirrored: &target, memory: s.memory, pool: s.pool}
	m.URL, m.Name = target.Expand(s.URL), target.Expand(s.Name)
	if _, isREST := s.Catalog.(REST); !isREST { // Glue folds names to lower case, and S3 Tables requires that
		m.Name = strings.ToLower(m.Name)
	}
	for _, term := range s.PartitionBy {
		m.PartitionBy = append(m.PartitionBy, target.Expand(term))
	}
	return m
}

// Capabilities implements connectors.Sink.
func (s *Sink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		Location:      s.location(),
		Key:           s.Key,
		Truncates:     len(s.Key) > 0,
		Rejects:       true,
		KeepsDeleted:  mirroring.KeepsDeleted(s.mirrored),
		Ordered:       true, // the table records only the number of the last output
		Transactional: true,
		Streams:       true,
		Dictionaries:  len(s.Key) == 0 && len(s.PartitionBy) == 0,
		RollBytes:     s.RollBytes,
		RollAge:       s.RollAge,
	}
}

func (s *Sink) creates() bool { return s.Create || s.Catalog == nil }

// Close implements io.Closer.
func (s *Sink) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables().Close()
}

// with calls f with exclusive use of the table. After a failure the sink reconnects, in case its
// credentials have changed.
func (s *Sink) with(ctx context.Context, f func(*lake.Table) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.explain(s.tables().With(ctx, s.location(), func(lent **openTable, isOwn bool) (err error) {
		if *lent == nil {
			*lent = &openTable{cache: fileCache{shared: s.pool.keyBytes}}
		}
		t := *lent
		switch {
		case t.handle == nil:
			t.handle, err = s.open(ctx)
		case !isOwn: // it has served another table of the mirror, whose connections this one takes over
			var next *lake.Table
			if next, err = t.handle.Switch(s.URL, strings.Split(s.Name, ".")); err != nil {
				return errors.Join(err, t.Close())
			}
			t.handle = next
			t.cache.useKey("")
		}
		if err == nil {
			s.cache = &t.cache
			err = f(t.handle)
		}
		if err != nil && s.Catalog != nil {
			err = errors.Join(err, t.Close())
		}
		return err
	}))
}

// update calls change with the current state, again after each conflict.
func (s *Sink) update(ctx context.Context, change func(*lake.Table, *state) error) error {
	return s.with(ctx, func(t *lake.Table) error {
		return withState(ctx, t, func(st *state) error { return change(t, st) })
	})
}

func withState(ctx context.Context, t *lake.Table, f func(*state) error) error {
	return t.Retry(ctx, func() error {
		st, err := stateOf(t)
		if err != nil {
			return err
		}
		return f(st)
	})
}

// columns returns the indices of the columns to write, and that of connectors.OpColumn or -1.
func (s *Sink) columns(rows *arrow.Schema) (write []int, op int, err error) {
	op = -1
	for i, f := range rows.Fields() {
		if f.Name == connectors.OpColumn && len(s.Key) > 0 {
			op = i
		} else {
			write = append(write, i)
		}
	}
	for i, name := range s.Key {
		if !rows.HasField(name) || name == connectors.OpColumn || slices.Contains(s.Key[:i], name) {
			return nil, 0, invalidf("the key names %q twice, or the rows have no such column", name)
		}
	}
	return write, op, nil
}

// match returns the converter of rows for a version of the table, or for a new table if t is nil.
func (s *Sink) match(t table.Metadata, rows *arrow.Schema, recorded connectors.Identity) (*converter, error) {
	columns, _, err := s.columns(rows)
	if err != nil {
		return nil, err
	}
	m := newMatcher(t, recorded)
	m.evolves = s.creates()
	return newConverter(m, rows, columns)
}

// prepare makes the loaded table hold the rows, and returns their converter. In a dry run, it changes nothing,
// and the converter knows only names.
func (s *Sink) prepare(ctx context.Context, t *lake.Table, rows *arrow.Schema, recorded connectors.Identity) (
	*converter, error) {
	if err := t.CheckWritable(); err != nil {
		return nil, err
	}
	c, err := s.match(t.Metadata, rows, recorded)
	if err != nil {
		return nil, err
	}
	for _, path := range c.omitted {
		if slices.Contains(s.Key, path[0]) || len(c.kept) == 0 {
			return nil, invalidf("the sink cannot do without column %q, which has been dropped from the table: add it "+
				"again with another engine, or write to a new table", strings.Join(path, "."))
		}
	}
	dryRun := connectors.IsDryRun(ctx)
	if err := evolve(ctx, t, c.kept, s.creates(), dryRun); err != nil {
		return nil, err
	}
	// New fields have their ids only now.
	if c, err = s.match(t.Metadata, rows, recorded); err != nil {
		return nil, err
	}
	if err := checkSpec(s.PartitionBy, t.Metadata, c.storedName); err != nil || dryRun {
		return c, err
	}
	return c, c.bind()
}

// Probe implements connectors.Prober.
func (s *Sink) Probe(ctx context.Context, _ connectors.Env) error {
	return s.with(ctx, func(t *lake.Table) error {
		if err := t.Load(ctx); (err != nil && !errors.Is(err, lake.ErrNoTable)) || s.Catalog != nil {
			return withoutNoTable(err)
		}
		return bucketurl.CheckAccess(ctx, s.URL, "")
	})
}

func withoutNoTable(err error) error {
	if errors.Is(err, lake.ErrNoTable) {
		return nil
	}
	return err
}

func rowsIn[F ice.DataFile](files []F) (rows int64) {
	for _, f := range files {
		rows += f.Count()
	}
	return rows
}
