package verify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

const (
	// stepSeconds is the share of the rate that a step uses at once.
	stepSeconds = 60
	// maxCredit bounds the unused share of the rate, which a job that runs only now and then needs
	// to keep up.
	maxCredit = 5 * time.Minute
	// maxAttempts is the number of times that a step may fail or be interrupted, as by the deadline
	// of a function.
	maxAttempts = 4
	// stepTimeout ends a step whose server never answers.
	stepTimeout = 6 * time.Hour
	// retryAfter is the longest pause before a table that could not be verified is tried again.
	retryAfter = 10 * time.Minute
	// maxPoll is the longest pause between two looks for tables that are due.
	maxPoll = time.Minute
	// maxFullScans bounds the steps of a pass if each one reads the whole destination, as for a
	// topic.
	maxFullScans = 4
	// maxProblem bounds the length of a recorded reason.
	maxProblem = 500
)

var errInterrupted = errors.New("the job has repeatedly stopped during a step of the comparison, which may need " +
	"more time than an invocation has")

// Interval returns how often a job must call Continue, or 0 if none of its mirrors verifies
// continuously.
func Interval(outline *plan.Plan) (interval time.Duration) {
	for _, n := range outline.Nodes {
		if m, ok := n.Impl.(*mirror.Mirror); ok && m.Verification.Every > 0 {
			if interval == 0 {
				interval = maxPoll
			}
			interval = min(interval, m.Verification.Every)
		}
	}
	return interval
}

// Continue takes the steps of continuous verification that are due and that the rates allow. It
// begins none after the given time. All progress is in the bucket, so any process may make the next
// call.
func (j *Job) Continue(ctx context.Context, manifest *pb.Manifest, until time.Time) error {
	tables, err := j.Tables(manifest)
	if err != nil {
		return err
	}
	record, err := mirrors.ReadVerified(ctx, j.Store, manifest.Run)
	if err != nil {
		return err
	}
	tables = slices.DeleteFunc(tables, func(t Table) bool {
		return t.mirror.Verification.Every <= 0 || !t.Active() || t.whyIncomparable() != "" || !isCopied(manifest, t)
	})
	for j.Store.Clock.Now().Before(until) {
		i := j.nextDue(tables, record)
		if i < 0 {
			break
		}
		if record, err = j.step(ctx, tables[i], record.Tables[tables[i].Source]); err != nil {
			return err
		}
		if record.Tables[tables[i].Source].Pass == nil { // a pass may take longer than its interval
			tables = slices.Delete(tables, i, i+1)
		}
	}
	return nil
}

// nextDue returns the index of the table that has waited longest for a step, or -1.
func (j *Job) nextDue(tables []Table, record *mirrors.Verified) int {
	now, next := j.Store.Clock.Now(), -1
	var longest time.Time
	for i, t := range tables {
		v, wait := record.Tables[t.Source], t.mirror.Verification.Every
		since := v.At
		switch {
		case v.Pass != nil && v.Pass.Attempts > 0:
			since, wait = v.Pass.Stepped, min(wait, maxPoll)
		case v.Pass != nil:
			since, wait = v.Pass.Stepped, 0
		case v.Repairing:
			wait = 0
		case v.Problem != "" && !t.IsView: // The query of a view is costly, and a tie would never go away.
			wait = min(wait, retryAfter)
		}
		isDue := !now.Before(since.Add(wait)) && !now.Before(record.Paid[t.Mirror])
		if isDue && (next < 0 || since.Before(longest)) {
			next, longest = i, since
		}
	}
	return next
}

// step compares the next rows of a table, and returns the new record.
func (j *Job) step(ctx context.Context, t Table, was mirrors.Progress) (*mirrors.Verified, error) {
	options, now := t.mirror.Verification, j.Store.Clock.Now()
	pass := mirrors.Pass{Began: now, Definition: t.Definition, Rows: int64(options.Rate) * stepSeconds}
	if was.Pass != nil && was.Pass.Definition == t.Definition {
		pass = *was.Pass
	}
	update := func(change func(*mirrors.Verified)) (*mirrors.Verified, error) {
		return mirrors.UpdateVerified(ctx, j.Store, t.manifest, change)
	}
	if pass.Attempts >= maxAttempts {
		return update(func(v *mirrors.Verified) { j.note(v, conclude(t, pass.Began, findings{}, errInterrupted)) })
	} else if pass.Attempts > 0 { // the step may have been too long
		pass.Rows /= 2
	}
	// The attempt is stored first, because the process may not get another chance.
	pass.Stepped, pass.Attempts = now, pass.Attempts+1
	if _, err := update(func(v *mirrors.Verified) { v.SetPass(t.Source, pass) }); err != nil {
		return nil, err
	}
	r, next := j.compareNext(ctx, t, pass)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	repairs := j.react(ctx, r, options.Repairs && isWorthRepairing(r, pass, was.Verification))
	isLast := next == nil || (repairs && r.keys() == nil)
	if r.isConclusive() {
		pass.After, pass.Attempts, pass.Differing = next, 0, pass.Differing+r.Differing
		pass.Repairs = pass.Repairs || repairs
		pass.Rows = max(pass.Rows, r.findings.longestScan/maxFullScans)
	} else { // a brief outage must not undo the earlier steps
		isLast = pass.After == nil || pass.Attempts == maxAttempts
	}
	return update(func(v *mirrors.Verified) {
		if earliest := now.Add(-maxCredit); v.Paid[t.Mirror].Before(earliest) {
			v.Paid[t.Mirror] = earliest
		}
		v.Paid[t.Mirror] = v.Paid[t.Mirror].Add(r.findings.cost(options.Rate))
		if isLast {
			j.endPass(v, pass, r)
		} else {
			v.SetPass(t.Source, pass)
		}
	})
}

// isWorthRepairing reports whether a repair may help with the differences that a step has found.
// Some never go away, as if a trigger at the destination alters the rows. Copying such a table at
// every pass would load the database for nothing, so that waits until twice as many rows differ.
func isWorthRepairing(r Result, pass mirrors.Pass, last mirrors.Verification) bool {
	if last.Repairing { // these rows differ right after their repair
		return false
	}
	return r.keys() != nil || pass.Differing+r.Differing >= 2*last.Unrepaired
}

// react logs the result of a step, and reports whether it has requested a repair.
func (j *Job) react(ctx context.Context, r Result, mayRepair bool) bool {
	log := j.Log.With("mirror", r.Mirror, "table", r.Table)
	if !r.isConclusive() {
		log.Warn("cannot verify a mirrored table", "error", r.Reason)
	}
	if r.Verdict != Different {
		return false
	}
	log.Warn("the destination of a mirrored table differs from its source", "rows", r.Differing, "repairing", mayRepair)
	if !mayRepair {
		return false
	}
	err := j.RequestRepair(ctx, r)
	if err != nil {
		log.Warn("cannot request the repair of a mirrored table", "error", err)
	}
	return err == nil
}

// endPass records a pass, given the result of its last step.
func (j *Job) endPass(v *mirrors.Verified, pass mirrors.Pass, last Result) {
	last.Began, last.Differing = pass.Began, pass.Differing
	if last.Differing > 0 {
		last.Verdict = Different
	}
	j.note(v, last)
	p := v.Tables[last.table.Source]
	p.Repairing = pass.Repairs
	v.Tables[last.table.Source] = p
}

// compareNext compares the rows at which a pass has arrived. It returns the next value of
// Pass.After.
func (j *Job) compareNext(ctx context.Context, t Table, pass mirrors.Pass) (r Result, next *string) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r = j.compare(ctx, t, func(c *comparison) (err error) {
		var after *types.Value
		if pass.After != nil && c.table.HasRanges() {
			if after, err = rowhash.ParseBound(c.table.Leading().Type, *pass.After); err != nil {
				return err
			}
		}
		if after, err = c.run(ctx, after, min(max(pass.Rows, 1), maxStepRows)); after != nil {
			next = new(types.Format(c.table.Leading().Type, *after))
		}
		return err
	})
	return r, next
}

// Record stores the results of whole tables for the job's status. Those without a conclusion are
// left out.
func (j *Job) Record(ctx context.Context, results []Result) error {
	results = slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !r.isConclusive() })
	if len(results) == 0 {
		return nil
	}
	_, err := mirrors.UpdateVerified(ctx, j.Store, results[0].table.manifest, func(v *mirrors.Verified) {
		for _, r := range results {
			j.note(v, r)
		}
	})
	return err
}

// note records the result of a whole table, and ends its pass.
func (j *Job) note(v *mirrors.Verified, r Result) {
	was := v.Tables[r.table.Source]
	now := mirrors.Verification{At: j.Store.Clock.Now().UTC(), EqualAt: was.EqualAt, Unrepaired: was.Unrepaired}
	switch r.Verdict {
	case Equal:
		now.EqualAt = r.Began.UTC()
		now.Unrepaired = 0
	case Different:
		now.Differing = r.Differing
		if was.Repairing {
			now.Unrepaired = r.Differing
		}
	default:
		now.Problem = r.Reason[:min(len(r.Reason), maxProblem)]
	}
	v.Tables[r.table.Source] = mirrors.Progress{Verification: now}
}
