package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/objstore"
)

// An incident degrades a job until the job has kept committing for degradedFor without it. A job
// that commits nothing stays degraded for up to maxDegraded, since its last input was affected.
const (
	degradedFor = 15 * time.Minute
	maxDegraded = 24 * time.Hour
	// crashLoop is the number of lost processes from which they count as a problem.
	crashLoop = 3
	// copyLoop is the number of unasked copies of one table from which they count as a problem.
	copyLoop = 4
)

// Report is the health of a job, as the web page and the command line show it.
type Report struct {
	Failure   *Incident  `json:"failure,omitempty"`   // why the job is down; nil if it has not failed
	Problems  []string   `json:"problems,omitempty"`  // reasons why recent results may be incomplete
	Incidents []Incident `json:"incidents,omitempty"` // newest first
}

// Incident is an event, or a series of similar events. Times are RFC 3339 in UTC.
type Incident struct {
	Kind    string `json:"kind"` // such as failure, outage or dead_letters
	Summary string `json:"summary"`
	Error   string `json:"error,omitempty"`
	Remedy  string `json:"remedy"`
	First   string `json:"first_at"`
	Last    string `json:"last_at"`
}

// Cause returns the text of a failure, which is never empty.
func (x Incident) Cause() string {
	if x.Kind == strings.ToLower(pb.Incident_KILLED.String()) { // its error only names the process
		return fmt.Sprintf("its leader (%s) was killed, crashed or stopped responding", x.Error)
	}
	return cmp.Or(x.Error, x.Summary)
}

// Manifest returns the committed manifest. If the job has only ever failed to start, it returns a
// placeholder with term 0.
func (l Log) Manifest(ctx context.Context) (*pb.Manifest, error) {
	manifest, _, err := l.Store.Find(ctx)
	if errors.Is(err, objstore.ErrNotFound) {
		if list, _, _ := l.read(ctx); len(list) > 0 {
			at := list[0].FirstUs
			return &pb.Manifest{Job: l.Store.Paths.Job(), Plan: []byte("{}"), StartedUs: at, CommittedUs: at}, nil
		}
	}
	return manifest, err
}

// Leader returns the holder of the job's lock or lease.
func (l Log) Leader(ctx context.Context) (objstore.Leader, error) {
	if r := objstore.LeaderReaderOf(l.Store.Bucket); r != nil {
		return r.Leader(ctx, l.Store.Paths.Prefix())
	}
	return lease.Leader(ctx, l.Store.Bucket, l.Store.Paths.Prefix(), l.Store.Clock.Now())
}

// Report combines the job's current manifest with its stored failures and its lease.
func (l Log) Report(ctx context.Context, manifest *pb.Manifest) (Report, error) {
	r, _, err := l.report(ctx, manifest)
	now := l.Store.Clock.Now()
	if store := objstore.TimekeeperOf(l.Store.Bucket); store != nil {
		if t, known := store.Time(); known { // this machine's clock may be the wrong one
			now = t
		}
	}
	return r.withClock(manifest, now), err
}

// withClock adds the effects of a clock that was ahead.
func (r Report) withClock(manifest *pb.Manifest, now time.Time) Report {
	if warning := checkpoint.ClockWarning(manifest, now); warning != "" {
		r.Problems = append(r.Problems, warning)
	}
	return r
}

// report reads the job's failures and its leader. The latter is nil if the lease is unreadable,
// which must not hide the failures.
func (l Log) report(ctx context.Context, manifest *pb.Manifest) (Report, *objstore.Leader, error) {
	var leader objstore.Leader
	var leaseErr error
	var reading sync.WaitGroup
	reading.Go(func() { leader, leaseErr = l.Leader(ctx) })
	list, _, err := l.read(ctx)
	reading.Wait()
	switch {
	case err != nil:
		return Report{}, nil, err
	case leaseErr != nil:
		return l.combine(manifest, list, leader), nil, nil
	}
	return l.combine(manifest, list, leader), &leader, nil
}

// combine returns the report for a manifest, the content of FAILURES, and a leader.
func (l Log) combine(manifest *pb.Manifest, list []*pb.Incident, leader objstore.Leader) Report {
	failure := unresolved(manifest, list)
	switch died := leader.Died; {
	case died != nil && died.Seen.Add(time.Minute).UnixMicro() > manifest.CommittedUs && manifest.FinishedUs == 0:
		failure = checkpoint.NewIncident(pb.Incident_KILLED, "", died.Owner, died.Seen)
		list = append(list, failure)
	case leader.Alive, leader.Owner != "" && manifest.CommittedUs > failure.GetLastUs():
		failure = nil // a failing process releases its lease, so this is a successor
	}
	// FAILURES has the original of any failure in the manifest.
	all := append(slices.DeleteFunc(slices.Clone(manifest.Incidents), isFailure), list...)
	return assess(manifest, all, failure, l.Store.Clock.Now())
}

// Assess returns the health that follows from a manifest, without I/O. It does not set
// Report.Failure.
func Assess(manifest *pb.Manifest, now time.Time) Report {
	return assess(manifest, slices.Clone(manifest.Incidents), nil, now).withClock(manifest, now)
}

// assess sorts the incidents, and derives a report from them. Failure is why the job is down, or nil.
func assess(manifest *pb.Manifest, all []*pb.Incident, failure *pb.Incident, now time.Time) (r Report) {
	slices.SortStableFunc(all, func(a, b *pb.Incident) int { return cmp.Compare(a.LastUs, b.LastUs) })
	if failure != nil {
		r.Failure = new(describe(failure))
	} else if last := lastFailure(all); last != nil && manifest.FailingSinceUs != 0 &&
		now.Sub(time.UnixMicro(last.LastUs)) < degradedFor {
		// With a standby, a job in a crash loop always has a live leader.
		cause, _, _ := strings.Cut(last.Text, "\n")
		r.Problems = append(r.Problems, describe(last).Summary+" and has restarted: "+cause)
	}
	recent := max(manifest.CommittedUs-degradedFor.Microseconds(), now.Add(-maxDegraded).UnixMicro())
	for _, x := range slices.Backward(all) {
		d := describe(x)
		r.Incidents = append(r.Incidents, d)
		if x.LastUs >= recent && degrades(x, manifest) {
			r.Problems = append(r.Problems, d.Summary+". "+d.Remedy)
		}
	}
	warnings := checkpoint.FailureWarnings(checkpoint.FailedResults(manifest))
	for _, warning := range append(warnings, checkpoint.SinkWarnings(manifest)...) {
		r.Problems = append(r.Problems, lineBreaks.Replace(warning))
	}
	if manifest.Damage != nil {
		r.Problems = append(r.Problems, checkpoint.DamageWarning(manifest))
	}
	for _, resource := range manifest.Instance.GetResources() {
		if resource.Unused {
			r.Problems = append(r.Problems, checkpoint.UnusedResourceWarning(manifest.Instance, resource))
		}
	}
	if manifest.Instance.GetRemoving() {
		r.Problems = append(r.Problems, "The removal of the job was interrupted. Repeat sabot rm to complete it.")
	}
	for _, o := range manifest.Operators {
		if n, cause := checkpoint.Failing(o); n > 0 {
			r.Problems = append(r.Problems, fmt.Sprintf("%q fails on %s: %s. %s",
				checkpoint.LabelOf(manifest, o.Name), count(n, "row"), cause.Reason, failingRemedy))
		}
	}
	if n := checkpoint.FilesSetAside(manifest); n > 0 {
		r.Problems = append(r.Problems, count(int64(n), "input file")+" cannot be read. "+setAsideRemedy)
	}
	return r
}

// lineBreaks turns the lines of an error into the sentences of one paragraph.
var lineBreaks = strings.NewReplacer(".\n", ". ", "\n  ", " ", "\n", ". ")

func degrades(x *pb.Incident, manifest *pb.Manifest) bool {
	switch x.Kind {
	case pb.Incident_DEAD_LETTERS:
		return manifest.Dead > manifest.Replay.GetAccepted()
	case pb.Incident_LATE_ROWS:
		return true
	case pb.Incident_KILLED, pb.Incident_WORKER_FAILED:
		return x.Count >= crashLoop
	}
	return isCopyLoop(x)
}

// isCopyLoop reports whether a job keeps copying a table, which burdens its source.
func isCopyLoop(x *pb.Incident) bool { return x.Kind == pb.Incident_NEW_COPY && x.Count >= copyLoop }

const (
	failingRemedy  = "The results omit such rows until they are corrected; the dead letters list them."
	setAsideRemedy = "Replace or delete each unreadable file. The job continues with the other files."
	killedRemedy   = "A restart resumes from the last checkpoint. If this repeats, check the process's log and memory limit."
)

func describe(x *pb.Incident) Incident {
	d := Incident{
		Kind:  strings.ToLower(x.Kind.String()),
		Error: x.Text,
		First: time.UnixMicro(x.FirstUs).UTC().Format(time.RFC3339),
		Last:  time.UnixMicro(x.LastUs).UTC().Format(time.RFC3339),
	}
	times := ""
	if x.Count > 1 {
		times = fmt.Sprintf(" (at least %d times)", x.Count)
	}
	switch x.Kind {
	case pb.Incident_FAILURE:
		d.Summary, d.Remedy = "The job failed"+times, x.Remedy
	case pb.Incident_KILLED:
		d.Summary, d.Remedy = "A process was killed, crashed or stopped responding"+times, killedRemedy
	case pb.Incident_WORKER_FAILED:
		d.Summary, d.Remedy = "A worker failed"+times, "Its work is reassigned. If this repeats, fix the cause in the error."
	case pb.Incident_OUTAGE:
		d.Summary, d.Remedy = "Outage of "+x.Subject+times, "The job retries until the outage ends, and then catches up."
	case pb.Incident_DEAD_LETTERS:
		d.Summary = fmt.Sprintf("%q rejected %s", x.Subject, count(x.Count, "record"))
		d.Remedy = "The dead letters have the records and the reasons."
	case pb.Incident_LATE_ROWS:
		d.Summary = fmt.Sprintf("%q dropped %s", x.Subject, count(x.Count, "late row"))
		d.Remedy = "To include such rows, increase the delay of the table's WATERMARK, or the window's lateness."
	case pb.Incident_SET_ASIDE:
		d.Summary, d.Remedy = fmt.Sprintf("%q set aside an input file%s", x.Subject, times), setAsideRemedy
	case pb.Incident_RESTART:
		d.Summary = "The job went back to its last checkpoint after an error" + times
		d.Remedy = "No input is lost. If this repeats, fix the cause in the error."
	case pb.Incident_NEW_COPY:
		d.Summary = fmt.Sprintf("The job began a new copy of %q%s", x.Subject, times)
		d.Remedy = "Its results catch up once the copy is complete. If this repeats, fix the cause in the error."
	case pb.Incident_FAILED_RESULT:
		d.Summary = fmt.Sprintf("The job continued without %q%s", x.Subject, times)
		d.Remedy = "The other results keep advancing. For as long as this one is set aside, the status says what to do."
	}
	return d
}

func count(n int64, noun string) string {
	return humanize.Comma(n) + " " + english.PluralWord(int(n), noun, "")
}
