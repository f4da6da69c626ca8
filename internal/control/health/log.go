package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// rewriteInterval is the minimum time between two writes of the same failure.
	rewriteInterval = 5 * time.Minute
	// writeTimeout bounds each update, because the bucket may be the cause of the incident.
	writeTimeout  = 2 * time.Second
	writeAttempts = 3
)

// Log reads and writes the stored failures of one job. It is safe for concurrent use.
type Log struct{ Store checkpoint.Store }

// read returns the content of FAILURES, oldest first.
func (l Log) read(ctx context.Context) ([]*pb.Incident, objstore.Version, error) {
	body, version, err := l.Store.Bucket.Get(ctx, l.Store.Paths.Failures())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, objstore.Absent, nil
	}
	if err != nil {
		return nil, objstore.Absent, fmt.Errorf("read the job's failures: %w", err)
	}
	return decode(body), version, nil
}

// IsLog reports whether a Log has written the body of an object.
func IsLog(body []byte) bool {
	incidents := decode(body)
	return len(incidents) > 0 && incidents[0].FirstUs != 0
}

// decode treats a damaged object as empty, so that the next failure replaces it.
func decode(body []byte) []*pb.Incident {
	var all pb.Failures
	if (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, &all) != nil {
		return nil
	}
	return all.Incidents
}

// add appends an incident, unless it repeats a failure that was stored recently.
func (l Log) add(ctx context.Context, x *pb.Incident) error {
	for attempt, count := 1, x.Count; ; attempt++ {
		list, version, err := l.read(ctx)
		if err != nil {
			return err
		}
		if last := lastFailure(list); last != nil && checkpoint.Repeats(x, last) && x.Nonce == last.Nonce &&
			x.LastUs-last.LastUs < rewriteInterval.Microseconds() {
			return nil
		}
		x.Count = count
		body, err := protojson.Marshal(&pb.Failures{Incidents: checkpoint.AddIncident(list, x)})
		if err == nil {
			_, err = l.Store.Bucket.PutIf(ctx, l.Store.Paths.Failures(), body, version)
		}
		if !errors.Is(err, objstore.ErrPrecondition) || attempt == writeAttempts {
			return err
		}
	}
}

func lastFailure(list []*pb.Incident) *pb.Incident {
	for _, x := range slices.Backward(list) {
		if isFailure(x) {
			return x
		}
	}
	return nil
}

func isFailure(x *pb.Incident) bool { return x.Kind == pb.Incident_FAILURE }

// Fail stores a failure. If the manifest's term is at most term, Fail also marks it as failing since
// the given time, which fences any process that still runs in that term. Term 0 never marks.
func (l Log) Fail(ctx context.Context, failure *pb.Incident, term uint64, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	manifest, version, err := l.Store.ReadBare(ctx)
	if objstore.IsTransient(err) {
		return err
	}
	if errors.Is(err, objstore.ErrNotFound) {
		if requests, _ := request.Owner.Read(ctx, &l.Store); request.HasRemoval(requests) {
			return nil // A broken deployment must not fill the bucket of a removed job again.
		}
	}
	mark := manifest != nil && manifest.Term <= term
	if !mark {
		failure.Nonce = manifest.GetNonce()
	}
	if err := l.add(ctx, failure); err != nil || !mark || manifest.FailingSinceUs != 0 {
		return err
	}
	return l.setMark(ctx, manifest, version, since.UnixMicro())
}

// Resolve records that a run has ended cleanly. It has no effect if there is no unresolved failure,
// or if a process with a later term has taken over.
func (l Log) Resolve(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	manifest, version, err := l.Store.ReadBare(ctx)
	if err != nil || manifest.Term > term {
		return err
	}
	if manifest.FailingSinceUs == 0 {
		if list, _, err := l.read(ctx); err != nil || unresolved(manifest, list) == nil {
			return err
		}
	}
	return l.setMark(ctx, manifest, version, 0)
}

// Survive records that the process of a term has ended in order. A build that has had no checkpoint
// meanwhile, as during an outage, must not count that towards a crash loop.
func (l Log) Survive(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	manifest, version, err := l.Store.ReadBare(ctx)
	if err != nil || manifest.Term != term || manifest.Build.GetStarts() == 0 {
		return err
	}
	manifest.Build.Starts = 0
	return l.setMark(ctx, manifest, version, manifest.FailingSinceUs)
}

// CopyFailure puts the first line of the last failure into a manifest that a successor is about to
// commit, because a coordinator's status shows only the manifest. It ignores errors.
func (l Log) CopyFailure(ctx context.Context, manifest *pb.Manifest) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	list, _, _ := l.read(ctx)
	if last := lastFailure(list); last != nil {
		last.Text, _, _ = strings.Cut(last.Text, "\n")
		manifest.Incidents = append(slices.DeleteFunc(manifest.Incidents, isFailure), last)
	}
}

// setMark rewrites a bare manifest without changing its checkpoint or commit time.
func (l Log) setMark(ctx context.Context, manifest *pb.Manifest, version objstore.Version, sinceUs int64) error {
	manifest.FailingSinceUs, manifest.Nonce = sinceUs, l.Store.Clock.Random(16)
	body, err := checkpoint.EncodeManifest(manifest)
	if err == nil {
		_, err = l.Store.Bucket.PutIf(ctx, l.Store.Paths.Current(), body, version)
	}
	if errors.Is(err, objstore.ErrPrecondition) { // another process has taken over
		return nil
	}
	return err
}

// unresolved returns the last failure, or nil if the job has recovered from it.
func unresolved(manifest *pb.Manifest, list []*pb.Incident) *pb.Incident {
	if last := lastFailure(list); manifest.FailingSinceUs != 0 || last.GetNonce() == manifest.Nonce {
		return last
	}
	return nil
}
