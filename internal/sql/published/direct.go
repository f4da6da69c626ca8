package published

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// A direct read scans a mirrored table in its database, because the job does not store the columns.
// The connector builds its query from the job's listing. A client selects only the columns, and all
// conditions are evaluated here.

const (
	maxDirectReads = 4
	maxReadsOfUser = maxDirectReads - 1
	// MaxDirectTime includes the time in which a client does not fetch its rows, because the lock of
	// a read holds up migrations.
	MaxDirectTime = 30 * time.Second
)

// The errors of a direct read that a client may see.
var (
	ErrTooSlow  = errors.New("the read has exceeded its time limit")
	ErrMigrated = errors.New("the table has changed since the job has listed it")
)

// DirectReads bounds the load that the sessions of a server put on mirrored databases.
type DirectReads struct {
	slots chan struct{}
	mu    sync.Mutex
	users map[string]*userReads // only while they read or wait
}

type userReads struct {
	slots chan struct{}
	count int // includes the reads that wait
}

// NewDirectReads returns the limits for one server.
func NewDirectReads() *DirectReads {
	return &DirectReads{slots: make(chan struct{}, maxDirectReads), users: map[string]*userReads{}}
}

// count adds to the number of a user's reads, and returns that user's slots.
func (d *DirectReads) count(user string, delta int) chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.users[user] == nil {
		d.users[user] = &userReads{slots: make(chan struct{}, maxReadsOfUser)}
	}
	reads := d.users[user]
	if reads.count += delta; reads.count == 0 {
		delete(d.users, user)
	}
	return reads.slots
}

// DirectTable is a table that a job has listed, with the way to its database.
type DirectTable struct {
	Mirror  *mirror.Mirror
	Listing plan.Mirror
	Table   plan.MirrorTable
}

// Read passes some columns of all rows to yield, which takes over each batch, until that returns false.
// A query reads one table at a time, so it never waits for its own slot.
func (d *DirectReads) Read(ctx context.Context, env connectors.Env, user string, t DirectTable, columns *arrow.Schema,
	yield func(arrow.RecordBatch) bool) error {
	held, release := context.WithCancel(ctx)
	defer release()
	defer d.count(user, -1)
	for _, slots := range []chan struct{}{d.count(user, 1), d.slots} {
		select {
		case slots <- struct{}{}:
			context.AfterFunc(held, func() { <-slots })
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	ctx, cancel := context.WithTimeoutCause(dryrun.With(ctx, nil), MaxDirectTime, ErrTooSlow)
	defer cancel()
	context.AfterFunc(ctx, release) // The connection ends then too, even if yield has not returned.
	if err := t.read(ctx, env, columns, yield); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (t DirectTable) read(ctx context.Context, env connectors.Env, columns *arrow.Schema,
	yield func(arrow.RecordBatch) bool) error {
	queryable, ok := t.Mirror.SourceOf(t.Table, plan.MirrorQuery).(connectors.Queryable)
	if !ok {
		return errors.New("its connector answers no queries")
	}
	source := queryable.Current().Source
	described, splits, err := source.Describe(ctx, connectors.DescribeRequest{Env: env})
	if err != nil {
		return err
	}
	if !t.isAsListed(described, columns) {
		return ErrMigrated
	}
	r, err := source.Open(ctx, connectors.OpenRequest{Env: env, Schema: columns, Split: splits[0], Described: described})
	if errors.Is(err, connectors.ErrReplan) {
		return ErrMigrated
	} else if err != nil {
		return err
	}
	defer r.Close()
	for ctx.Err() == nil {
		chunk, err := r.Read(ctx)
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case len(chunk.Bad) > 0:
			return fmt.Errorf("read a row: %s", chunk.Bad[0].Reason)
		case chunk.Rows != nil && !yield(chunk.Rows):
			return nil
		}
	}
	return ctx.Err()
}

// isAsListed reports whether some columns still have their types, and cannot be renamed or excluded
// ones that have taken their names.
func (t DirectTable) isAsListed(described, columns *arrow.Schema) bool {
	hasSecrets := slices.ContainsFunc(t.Listing.Tables, func(t plan.MirrorTable) bool { return len(t.Excluded) > 0 })
	ids, now := connectors.IdentityOf(described), batch.NormalizeSchema(described)
	for _, f := range columns.Fields() {
		found, ok := now.FieldsByName(f.Name)
		if !ok || !arrow.TypeEqual(found[0].Type, f.Type) {
			return false
		}
		id, hasID := ids.IDOf(f.Name)
		listed, isListed := t.Table.ColumnWithID(id)
		if hasID && listed != f.Name && (isListed || hasSecrets) {
			return false
		}
	}
	return true
}
