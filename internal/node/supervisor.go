package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// The wait before a retry doubles from firstRetryWait to lastRetryWait. It starts over only after
	// a run of stableRun, because a copy that fails at its end may take long.
	firstRetryWait = 2 * time.Second
	lastRetryWait  = 5 * time.Minute
	stableRun      = time.Hour
	// failedPoll is how often the process of a failed job looks for a reason to retry early. Its three
	// requests cost about as much as the lease of a job that runs.
	failedPoll = 10 * time.Second
	// pollTimeout bounds each look at the bucket.
	pollTimeout = 10 * time.Second
)

// errStopped is the cause with which sabot stop cancels a supervisor.
var errStopped = errors.New("the job was stopped")

// supervisor keeps a standalone process alive after its job has failed, so that its clients can
// still read the last commit. It does in the process what a platform would do with a restart.
//
// Between two attempts the process holds no lease, and its failure is stored as if it had exited.
// Commands and other processes therefore see an ordinary failed job, which they may repair, restore,
// remove or run themselves.
type supervisor struct {
	settings Standalone // of the next attempt
	host     *host
	executor *executor

	isRetrying bool         // the process has outlived a failure
	reported   *pb.Incident // the failure that the user has been told of; nil after a recovery
}

// run is Standalone.lead, repeated for as long as it fails and survives allows that.
func (s *supervisor) run(ctx context.Context) (last Outcome, _ error) {
	h := s.host
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for wait := firstRetryWait; ; wait = min(2*wait, lastRetryWait) {
		began := h.Clock.Now()
		var requests requestVersions
		if s.isRetrying { // First, because the attempt may miss a request that arrives later.
			requests, _ = s.readRequests(ctx)
		}
		outcome, err := s.settings.lead(ctx, s.executor, s)
		if outcome.Manifest != nil || !s.isRetrying {
			last = outcome
		}
		if err == nil || ctx.Err() != nil {
			return ended(last, err)
		}
		stored := s.readStored(ctx)
		if !s.ending(outcome, err, stored.manifest).survives(stored.kind) {
			return last, err
		}
		if !s.isRetrying {
			s.prepareRetries()
			defer s.listenForStop(func() { stop(errStopped) })()
		}
		if h.Clock.Now().Sub(began) >= stableRun {
			wait = firstRetryWait
		}
		s.setFailure(err, stored.manifest, wait)
		if err := s.await(ctx, wait, stored, requests); err != nil {
			return ended(last, err)
		}
	}
}

// ended returns the result of run, for which a stop is not an error.
func ended(last Outcome, err error) (Outcome, error) {
	if errors.Is(err, errStopped) {
		last.StopRequested = true
		return last, nil
	}
	return last, err
}

// storedKind says what the bucket holds for the program of a process.
type storedKind int

const (
	servable     storedKind = iota // the program's job, which has a checkpoint and unbounded input
	unservable                     // the program's job, but without a checkpoint, or with bounded input
	otherProgram                   // a job that another version of the program has committed
	noJob
	damagedJob // its manifest is damaged
	unknownJob // the bucket does not respond, or denies access
)

// storedJob is the result of a look at the bucket.
type storedJob struct {
	kind     storedKind
	manifest *pb.Manifest // nil if it is missing or unreadable
	err      error        // why that is so
}

func (s *supervisor) readStored(ctx context.Context) storedJob {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	manifest, _, err := s.host.store.Find(ctx)
	switch {
	case base.KindOf(err) == base.Corrupt:
		return storedJob{kind: damagedJob, err: err}
	case errors.Is(err, objstore.ErrNotFound):
		return storedJob{kind: noJob, err: err}
	case ctx.Err() != nil:
		return storedJob{kind: unknownJob, err: base.WithKind(base.Retry, fmt.Errorf("read the manifest: %w", ctx.Err()))}
	case err != nil:
		return storedJob{kind: unknownJob, err: err}
	}
	p, err := checkpoint.PlanOf(manifest)
	switch {
	case err != nil:
		return storedJob{kind: damagedJob, err: err}
	case p.Program != s.host.program.Outline.Program:
		return storedJob{kind: otherProgram, manifest: manifest}
	case manifest.Epoch == 0, manifest.FinishedUs != 0, !hasUnboundedInput(manifest):
		return storedJob{kind: unservable, manifest: manifest}
	}
	return storedJob{kind: servable, manifest: manifest}
}

// hasUnboundedInput reports false for a job whose process would exit even after a success.
func hasUnboundedInput(manifest *pb.Manifest) bool {
	for _, source := range manifest.Sources {
		if source.Live {
			return true
		}
		for _, split := range source.Splits {
			if !split.Bounded {
				return true
			}
		}
	}
	return false
}

// ending describes an attempt that has ended with an error.
type ending struct {
	err           error
	stopRequested bool
	hasRun        bool // the process has committed a term, or has outlived an earlier failure
	hasDemands    bool // its command line asks for more than to resume the job
}

func (s *supervisor) ending(o Outcome, err error, manifest *pb.Manifest) ending {
	driver := s.host.activity.driver.Load()
	return ending{
		err:           err,
		stopRequested: o.StopRequested,
		hasRun:        s.isRetrying || (driver != nil && driver.Manifest() != nil),
		hasDemands:    s.hasDemands(manifest),
	}
}

// hasDemands reports whether the command line has a one-time action, or contradicts a manifest,
// which may be nil.
func (s *supervisor) hasDemands(manifest *pb.Manifest) bool {
	for _, stage := range manifest.GetStages() {
		if n := s.settings.Flags.Partitions; n != 0 && n != checkpoint.CountOf(stage) {
			return true
		}
	}
	return s.settings.Action.IsRepair()
}

// survives reports whether the process must keep serving after an attempt.
func (e ending) survives(stored storedKind) bool {
	switch {
	case e.stopRequested, errors.Is(e.err, ErrAborted), errors.Is(e.err, teardown.ErrRemoved):
		return false
	case base.KindOf(e.err) == base.Fenced: // another process runs the job
		return false
	case !e.hasRun && e.hasDemands: // the operator is waiting for the answer
		return false
	case stored == unknownJob: // the bucket of a new process may be misconfigured
		return e.hasRun
	}
	// Any other case is an edit that has failed, which must fail its rollout, or leaves nothing to serve.
	return stored == servable || stored == damagedJob
}

// prepareRetries removes the settings that apply only to the first start of a process.
func (s *supervisor) prepareRetries() {
	s.isRetrying = true
	s.settings.Action = request.Action{}
	s.settings.Flags.AllowStateLoss = false
	s.settings.Flags.Existing = ""
	s.settings.TakeOver = false
	s.settings.Wait = true // A command such as sabot recover may hold the lease.
	onWait := s.host.OnWait
	s.host.OnWait = func() {
		s.clearFailure() // As a standby, this process has no say in how the job fares.
		if onWait != nil {
			onWait()
		}
	}
}

// listenForStop lets sabot stop reach the process while it does not lead. The caller must call end.
func (s *supervisor) listenForStop(stop func()) (end func()) {
	h := s.host
	if !h.hasLocalSockets() {
		return func() {}
	}
	end, err := control.ListenWaiting(h.Bucket, h.Job.Name, stop)
	if err != nil {
		h.Log.Info("sabot stop cannot reach this process while its job has failed", "error", err)
		return func() {}
	}
	return end
}

// admit runs in each attempt once the process leads, and fails if the job must not be started.
func (s *supervisor) admit(ctx context.Context) error {
	stored := s.readStored(ctx)
	switch {
	case s.isRetrying && stored.kind == unknownJob:
		return stored.err
	case s.isRetrying:
		return s.checkStillOwn(stored)
	case stored.kind == servable && !s.hasDemands(stored.manifest):
		// The start may wait for a source. The views are readable meanwhile, and a restart would not help.
		s.host.activity.started.Store(true)
	}
	return nil
}

// checkStillOwn fails if a retry would create a job that has been removed, or revert an edit.
func (s *supervisor) checkStillOwn(stored storedJob) error {
	switch stored.kind {
	case noJob:
		return teardown.ErrRemoved
	case otherProgram:
		return base.WithKind(base.Fenced, fmt.Errorf("job %q: another version of the job has replaced the one that "+
			"has failed in this process; to deploy this version again, restart the process", s.host.Job.Name))
	}
	return nil
}

// setFailure shows a failure to the clients, the health checks, the metrics and the user.
func (s *supervisor) setFailure(err error, manifest *pb.Manifest, wait time.Duration) {
	h := s.host
	x := checkpoint.NewIncident(pb.Incident_FAILURE, "", err.Error(), h.Clock.Now())
	h.activity.failure.Store(&failure{manifest})
	h.activity.driver.Store(nil)
	h.activity.worker.Store(nil)
	h.activity.started.Store(true)
	s.settings.OnFailure(x.Text)
	if s.reported == nil || !checkpoint.Repeats(x, s.reported) {
		h.Notice(fmt.Sprintf("Warning: the job has failed: %s\nThis process keeps serving the last committed rows, and "+
			"retries the job at growing intervals of up to %.0f minutes.", x.Text, lastRetryWait.Minutes()))
	}
	s.reported = x
	h.Log.Info("the job has failed, retrying", "wait", wait)
}

// clearFailure leaves it to the bucket to tell clients whether the job has failed.
func (s *supervisor) clearFailure() {
	s.host.activity.failure.Store(nil)
	s.settings.OnFailure("")
}

// noteRecovery is called during an attempt that has caught up with the input.
func (s *supervisor) noteRecovery() {
	s.clearFailure()
	s.reported = nil
	s.host.Notice("The job has recovered from its failure.")
}

// await returns when the next attempt is due: after wait, or once a request or a command may have
// removed the cause. stored is the job after the last attempt, and requests precedes that attempt.
func (s *supervisor) await(ctx context.Context, wait time.Duration, stored storedJob, requests requestVersions) error {
	h := s.host
	var reported time.Time
	for ; wait > 0; wait -= failedPoll {
		if now := h.Clock.Now(); s.settings.Metrics != nil && h.activity.hasFailed() && now.Sub(reported) >= reportInterval {
			reported = now
			if err := cloudwatch.Write(s.settings.Metrics, h.Job.Name, now, nil, cloudwatch.Failed(true)); err != nil {
				h.Log.Warn("could not report metrics", "error", err)
			}
		}
		if err := h.sleep(ctx, min(wait, failedPoll)); err != nil {
			return err
		}
		now := s.readStored(ctx)
		if err := s.checkStillOwn(now); err != nil {
			return err
		}
		// The commits of another failing process keep the mark, or the two would wake each other.
		isRestored := now.manifest != nil && now.manifest.Nonce != stored.manifest.GetNonce() &&
			now.manifest.FailingSinceUs == 0
		if newest, err := s.readRequests(ctx); isRestored || (err == nil && newest != requests) {
			break
		}
		hasOtherRun := stored.manifest != nil && now.manifest.GetTerm() > stored.manifest.Term
		if hasOtherRun && h.activity.hasFailed() {
			s.clearFailure()
		}
	}
	return nil
}

// requestVersions has the versions of the logs of the owner and of the clients.
type requestVersions [2]objstore.Version

func (s *supervisor) readRequests(ctx context.Context) (versions requestVersions, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	logs := []request.Log{request.Owner}
	if s.host.program.Outline.TakesRequests() { // Other jobs may lack access to that log.
		logs = append(logs, request.Clients)
	}
	for i, log := range logs {
		_, versions[i], err = s.host.store.Bucket.Stat(ctx, log.Key(s.host.store.Paths))
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return requestVersions{}, err
		}
	}
	return versions, nil
}
