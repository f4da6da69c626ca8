package verify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// maxStepRows bounds the ranges of a step, and so its memory.
const maxStepRows = 16_000_000

var errUnsupported = errors.New("the connectors of its mirror do not support verification")

// Job verifies the tables of a job. It is safe for concurrent use if Sync is.
type Job struct {
	Store   *checkpoint.Store
	Outline *plan.Plan // as it was written, with its connectors
	Log     *slog.Logger
	// Sync waits until the job has committed all earlier changes of its sources. With edit, the job
	// also looks for a request. If the job cannot be asked, the error matches fresh.ErrUnreachable.
	Sync func(ctx context.Context, edit bool) error
	// Patience bounds each wait for the job to catch up and publish. 0 selects DefaultPatience.
	Patience time.Duration
}

// Table is a mirrored table or a copied view, as of a checkpoint.
type Table struct {
	Mirror string
	plan.MirrorTable

	mirror   *mirror.Mirror
	manifest *pb.Manifest
}

// Tables returns the tables and views that the mirrors of a manifest copy or have set aside.
func (j *Job) Tables(manifest *pb.Manifest) (all []Table, _ error) {
	for _, planned := range mirrors.Planned(manifest) {
		var m *mirror.Mirror
		if n := j.Outline.Node(planned.Name); n != nil {
			m, _ = n.Impl.(*mirror.Mirror)
		}
		isSame := m != nil
		if isSame { // otherwise it might read columns that have been excluded since
			_, isSame = m.Keep(planned)
			isSame = isSame && m.KeepsViews(planned)
		}
		if !isSame {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("mirror %q has other tables, columns or "+
				"destinations in the job's last checkpoint: start the edited job first", planned.Name))
		}
		for _, t := range planned.Copied() {
			if !t.Dropped {
				all = append(all, Table{planned.Name, t, m, manifest})
			}
		}
	}
	return all, nil
}

// Verify compares a whole table. Unless rate is 0, it pauses so as to read that many rows per
// second. A copied view needs a free replication slot for a moment.
func (j *Job) Verify(ctx context.Context, t Table, rate int) Result {
	rows := int64(maxStepRows)
	if rate > 0 {
		rows = min(rows, int64(rate)*stepSeconds)
	}
	began := j.Store.Clock.Now()
	pause := func(f *findings) error {
		if rate == 0 {
			return nil
		}
		return j.Store.Clock.Sleep(ctx, began.Add(f.cost(rate)).Sub(j.Store.Clock.Now()))
	}
	r := j.compare(ctx, t, func(c *comparison) (err error) {
		for after := (*types.Value)(nil); ; {
			if after, err = c.run(ctx, after, rows); err != nil || after == nil {
				return err
			}
			if err := pause(&c.findings); err != nil {
				return err
			}
		}
	})
	_ = pause(&r.findings) // The result is complete even if ctx ends now.
	return r
}

// cost returns the time that the comparison may take at a rate.
func (f *findings) cost(rate int) time.Duration {
	return time.Duration(float64(max(f.rows, f.read)) / float64(rate) * float64(time.Second))
}

// compare connects to both sides of a table, and returns the findings of run.
func (j *Job) compare(ctx context.Context, t Table, run func(*comparison) error) Result {
	began := j.Store.Clock.Now()
	if reason := t.whyIncomparable(); reason != "" {
		return Result{Mirror: t.Mirror, Table: t.Name(), Verdict: Skipped, Reason: reason, Began: began, table: t}
	}
	c, err := j.open(ctx, t)
	if err != nil {
		return conclude(t, began, findings{}, err)
	}
	defer c.source.Close()
	if err = run(c); err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	r := conclude(t, began, c.findings, err)
	if t.IsView && err == nil {
		return j.compareWithQuery(ctx, r)
	}
	return r
}

// whyIncomparable returns why the destination is not meant to equal the table, or "".
func (t Table) whyIncomparable() string {
	if t.Changes.InsertsOnly {
		return "its destination gets only inserts"
	}
	if t.IsView && t.Active() && checkpoint.ResultOf(t.manifest, t.Sink) == nil {
		return "it reads no table"
	}
	return ""
}

func (j *Job) open(ctx context.Context, t Table) (*comparison, error) {
	if t.Problem != "" {
		return nil, errors.New("it is set aside: " + t.Problem)
	}
	if t.IsView {
		return j.openView(ctx, t)
	}
	source, ok := t.mirror.SourceOf(t.MirrorTable, plan.MirrorCopy).(rowhash.Source)
	if !ok {
		return nil, errUnsupported
	}
	if err := j.awaitCopy(ctx, t); err != nil {
		return nil, err
	}
	described, err := schemacodec.Decode(checkpoint.SourceOf(t.manifest, t.Source).GetSchema())
	if err != nil {
		return nil, err
	}
	isAdded := func(f arrow.Field) bool {
		return f.Name == t.Changes.SoftDeleteColumn || f.Name == t.Changes.ChangeTimeColumn
	}
	described = arrow.NewSchema(slices.DeleteFunc(described.Fields(), isAdded), new(described.Metadata()))
	c, err := j.newComparison(t, described, t.Key)
	if err != nil {
		return nil, err
	}
	c.source, err = source.OpenChecksums(ctx, j.envOf(t.manifest), described, c.table)
	return c, err
}

// newComparison returns a comparison that lacks only its source.
func (j *Job) newComparison(t Table, columns *arrow.Schema, key []string) (*comparison, error) {
	destination, ok := t.mirror.SinkOf(t.MirrorTable).(rowhash.Destination)
	if !ok {
		return nil, errUnsupported
	}
	c := &comparison{limits: defaultLimits, table: rowhash.NewTable(columns, key), destination: destination}
	for _, column := range c.table.Key {
		c.keyTypes = append(c.keyTypes, c.table.Columns[column].Type)
	}
	c.catchUp = func(ctx context.Context) error { return j.catchUp(ctx, t) }
	c.sleep = j.Store.Clock.Sleep
	if d, ok := destination.(rowhash.JSONDestination); ok {
		c.storesJSON = d.StoresJSON()
	}
	if column := t.Changes.SoftDeleteColumn; column != "" {
		c.destination = liveRows{destination, column}
	}
	return c, nil
}

func (j *Job) envOf(manifest *pb.Manifest) connectors.Env {
	return connectors.Env{Job: manifest.Job, Run: manifest.Run, Instance: manifest.Instance.GetId(), Log: j.Log,
		Now: j.Store.Clock.Now}
}

// liveRows hides the rows that a destination only marks as deleted.
type liveRows struct {
	rowhash.Destination
	column string
}

// ScanRows implements rowhash.Destination.
func (l liveRows) ScanRows(ctx context.Context, t rowhash.Table, ranges []rowhash.Range, visit rowhash.Visitor) (
	int64, error) {
	n := len(t.Columns)
	isDeleted := arrow.Field{Name: l.column, Type: arrow.FixedWidthTypes.Boolean, Nullable: true}
	t.Columns = append(slices.Clip(t.Columns), isDeleted)
	return l.Destination.ScanRows(ctx, t, ranges, func(row rowhash.Row, version uint64) error {
		if row[n].Int != 0 {
			return nil
		}
		return visit(row[:n], version)
	})
}

// explain returns the text of an error for a Result.
func explain(err error) string {
	if errors.Is(err, connectors.ErrReplan) {
		err = errAltered
	}
	return secret.Redact(err.Error())
}
