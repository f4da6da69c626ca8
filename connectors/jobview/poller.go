package jobview

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/view"
)

const defaultMaxRows = 8192

// poller turns the steps of a view.Follower into the events of a logReader. It has its own
// goroutine.
type poller struct {
	out      *logReader
	env      connectors.Env
	tables   []*table
	maxRows  int
	pace     connectors.Pace
	interval time.Duration

	producer *producer // nil until the first successful poll
	follower *view.Follower
}

// table is one of the sources that share a reader.
type table struct {
	connectors.CapturedTable
	source Source
	at     position // of the last event
}

func newPoller(req connectors.LogRequest, out *logReader) (*poller, error) {
	p := &poller{out: out, env: req.Env, maxRows: cmp.Or(req.MaxRows, defaultMaxRows), pace: req.Pace}
	p.env.Log = cmp.Or(p.env.Log, slog.New(slog.DiscardHandler))
	if p.env.Now == nil {
		p.env.Now = clock.Real().Now
	}
	for _, t := range req.Tables {
		at, err := parsePosition(t.Position)
		if err != nil {
			return nil, err
		}
		source := t.Source.(interface{ options() Source }).options()
		p.tables = append(p.tables, &table{t, source, at})
		interval := cmp.Or(source.Poll, defaultPoll)
		p.interval = min(cmp.Or(p.interval, interval), interval)
	}
	return p, nil
}

// run polls until ctx ends, or an error persists.
func (p *poller) run(ctx context.Context) {
	defer p.close()
	var retries connectors.Retries
	for ctx.Err() == nil {
		probe := p.out.probes.Begin()
		err := p.tables[0].source.blame(p.poll(ctx))
		if err == nil {
			retries.Reset()
			p.out.outage.Store(nil)
		} else if fatal := retries.GiveUp(p.env.Now(), err); fatal != nil {
			p.out.send(ctx, event{err: fatal})
			return
		} else if ctx.Err() == nil {
			p.noteOutage(err)
		}
		p.out.expires.Store(new(silence.Overdue(ctx, p.interval)))
		wasCaughtUp := p.out.caughtUp.Swap(err == nil)
		if err == nil && ctx.Err() == nil && (p.out.probes.Answer(probe) || !wasCaughtUp) {
			p.out.notify()
		}
		_ = p.out.probes.Sleep(ctx, p.interval) // the loop checks the context
	}
}

func (p *poller) close() {
	if p.producer != nil {
		p.follower.Close()
		p.producer.close()
	}
}

func (p *poller) noteOutage(err error) {
	outage := &connectors.Outage{Since: p.env.Now(), Err: err}
	if earlier := p.out.outage.Load(); earlier != nil {
		outage.Since = earlier.Since
	} else {
		p.env.Log.Warn("cannot read the views of a job; retrying", "producer", p.tables[0].source.Job, "error", err)
	}
	p.out.outage.Store(outage)
}

// poll sends the changes up to the producer's newest checkpoint.
func (p *poller) poll(ctx context.Context) error {
	if err := p.moveToNewest(ctx); err != nil {
		return err
	}
	for {
		p.follower.SetMaxRows(p.pace.Limit(p.maxRows))
		step, err := p.follower.Next(ctx)
		if err != nil {
			p.reportFailedViews(ctx)
			return err
		}
		if step == nil {
			p.finish(ctx)
			return nil
		}
		chunks := make([]connectors.Chunk, len(p.tables))
		if chunks[step.View], err = p.chunkOf(step); err != nil {
			return base.WithKind(base.Invalid, err) // the follower has moved on, so a retry would skip rows
		}
		p.out.outage.Store(nil)
		p.out.committed.Store(nil)
		if !step.Committed.IsZero() {
			p.out.committed.Store(&step.Committed)
		}
		p.send(ctx, chunks)
	}
}

func (p *poller) moveToNewest(ctx context.Context) (err error) {
	if p.producer != nil {
		newest, err := p.follower.View().Newest(ctx)
		if err == nil {
			p.follower.MoveTo(newest)
		}
		return err
	}
	if p.producer, err = p.tables[0].source.openProducer(ctx); err != nil {
		return err
	}
	var followed []view.Followed
	for _, t := range p.tables {
		followed = append(followed,
			view.Followed{Name: t.source.View, Columns: t.columns(), Label: t.Name, From: t.at.Cursor})
	}
	p.follower = view.NewFollower(p.producer.view, followed, p.maxRows)
	return nil
}

// columns returns the columns to read, with the types that the view must have. The job may read
// only some fields of a struct.
func (t *table) columns() []arrow.Field {
	fields := t.Schema.Fields()
	for i, f := range fields {
		if described, ok := cmp.Or(t.Described, t.Schema).FieldsByName(f.Name); ok {
			fields[i] = described[0]
		}
	}
	return fields
}

// send adds the positions to the chunks, and hands them over.
func (p *poller) send(ctx context.Context, chunks []connectors.Chunk) {
	checkpoint, isWhole := p.follower.Whole()
	for i, t := range p.tables {
		// A new snapshot resets the position, so an open one may lack the last reported value.
		if omitted := p.omitted(i); t.at.Open || omitted != t.at.Omitted {
			t.at.Omitted = omitted
			chunks[i].Omitted = &omitted
		}
		t.at.Cursor, t.at.Open, t.at.Whole = p.follower.Cursor(i), !isWhole, checkpoint
		// Within a checkpoint, the rows are in no order.
		chunks[i].After, chunks[i].Unordered = t.at.encode(), !isWhole
	}
	p.out.send(ctx, event{chunks: chunks, inside: !isWhole})
}

// omitted describes the input missing from a table. The producer's reason may quote a row that the
// readers of this job must not see, so it is replaced with the name of the view.
func (p *poller) omitted(table int) view.Omitted {
	t, omitted := p.tables[table], p.follower.Omitted(table)
	omitted.Gaps += t.at.Skipped
	if omitted.Rows > 0 {
		omitted.Reason = "already missing from " + t.subject()
	}
	return omitted
}

// reportFailedViews warns the readers of this job if the producer has set a view aside. No table
// advances until that view is built again.
func (p *poller) reportFailedViews(ctx context.Context) {
	hasFailed, isReported := false, true
	for _, t := range p.tables {
		if t.at.Open || t.at.Whole == 0 {
			return // Readers see nothing new before the follower has a whole checkpoint.
		}
		v, err := p.follower.View().Find(t.source.View)
		hasFailed = hasFailed || (err == nil && v.Failure != "")
		isReported = isReported && t.at.Omitted.Uncertain
	}
	if !hasFailed || isReported {
		return
	}
	chunks := make([]connectors.Chunk, len(p.tables))
	for i, t := range p.tables {
		t.at.Omitted.Uncertain = true
		chunks[i] = connectors.Chunk{After: t.at.encode(), Omitted: new(t.at.Omitted)}
	}
	p.out.send(ctx, event{chunks: chunks})
}

// finish sends an event without rows if the positions do not yet say that the follower has caught
// up, or what the views omit. Otherwise it sends nothing, so a producer that changes other views
// causes no checkpoints here.
func (p *poller) finish(ctx context.Context) {
	isOutdated := false
	for i, t := range p.tables {
		isOutdated = isOutdated || t.at.Omitted != p.omitted(i)
		isOutdated = isOutdated || t.at.Open || t.at.SkipGap || t.at.Whole != p.tables[0].at.Whole
		t.at.SkipGap = false
	}
	if isOutdated {
		p.send(ctx, make([]connectors.Chunk, len(p.tables)))
	}
}

// chunkOf returns the rows and changes of a step.
func (p *poller) chunkOf(step *view.Step) (chunk connectors.Chunk, err error) {
	t := p.tables[step.View]
	switch {
	case step.Gap != view.NoGap:
		return p.bridge(t, step)
	case step.Rows == nil:
		return chunk, nil
	case t.source.InsertsOnly && step.Signs != nil:
		return chunk, fmt.Errorf("%s has deleted a row, so source %q cannot have inserts_only: remove that option",
			t.subject(), t.Name)
	}
	if !t.source.InsertsOnly {
		chunk.Changes.Ops = slices.Repeat([]string{connectors.OpInsert}, int(step.Rows.NumRows()))
	}
	for i, sign := range step.Signs {
		if sign < 0 {
			chunk.Changes.Ops[i] = connectors.OpDelete
		}
	}
	chunk.Rows, err = batch.ProjectByName(step.Rows, t.Schema)
	return chunk, err
}

func (t *table) subject() string { return fmt.Sprintf("view %s.%s", t.source.Job, t.source.View) }

// bridge handles a gap. A changelog is truncated, and read again. An append-only stream cannot take
// its rows back.
func (p *poller) bridge(t *table, step *view.Step) (chunk connectors.Chunk, err error) {
	reason := fmt.Sprint(t.subject(), " ", step.Gap)
	switch {
	case !t.source.InsertsOnly:
		// Describe has warned of a view without a history, and the user has asked for a new
		// snapshot.
		if step.Gap != view.Unlogged && t.at.Log != abandonedLog {
			p.env.ReportNewCopy(cmp.Or(t.Declared, t.Name), reason)
		}
		return truncation(t.Schema), nil
	case t.SkipLost, t.at.SkipGap:
		p.env.Log.Warn("rows are lost", "source", t.Name, "reason", reason)
		p.follower.SkipCopy(step.View)
		t.at.Skipped++
		return chunk, nil
	case step.Gap == view.Replaced:
		return chunk, &connectors.ChangeError{Kind: connectors.Replaced, Subject: t.subject(), Source: t.Name,
			Detail: "it " + step.Gap.String()}
	}
	return chunk, &connectors.ChangeError{Kind: connectors.Incomplete, Subject: "the history of " + t.subject(),
		Source: t.Name, Detail: "the view " + step.Gap.String()}
}

func truncation(schema *arrow.Schema) (chunk connectors.Chunk) {
	columns := make([]arrow.Array, schema.NumFields())
	for i, f := range schema.Fields() {
		columns[i] = batch.Nulls(f.Type, 1)
	}
	chunk.Rows, chunk.Changes.Ops = array.NewRecordBatch(schema, columns, 1), []string{connectors.OpTruncate}
	return chunk
}
