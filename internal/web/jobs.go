package web

import (
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/control/status"
	"github.com/sabot-stream/sabot/objstore"
)

// listTTL is how long job names are cached. A refresh lists every object in the bucket.
const listTTL = 30 * time.Second

// list returns the names of the jobs to show.
func (s *Server) list(ctx context.Context) ([]string, error) {
	if s.opt.Job != "" {
		return []string{s.opt.Job}, nil
	}
	s.names.mu.Lock()
	defer s.names.mu.Unlock()
	now := s.opt.Clock.Now()
	if len(s.names.names) > 0 && now.Sub(s.names.at) < listTTL {
		return s.names.names, nil
	}
	names, err := checkpoint.ListJobs(ctx, s.opt.Bucket)
	if err == nil {
		s.names.names, s.names.at = names, now
	}
	return names, err
}

func (s *Server) jobs(r *http.Request) (any, error) {
	names, err := s.list(r.Context())
	if err != nil {
		return nil, err
	}
	out := Jobs{Bucket: s.opt.URL, Version: version(), Jobs: []JobRow{}}
	for _, name := range names {
		row := JobRow{Name: name, State: Unknown}
		j, err := s.read(r.Context(), name, "")
		if err != nil { // one unreadable job must not hide the others
			row.Error = secret.Redact(err.Error())
		} else {
			s.addFailures(r.Context(), j)
			row.State = s.stateOf(r.Context(), j)
			row.Checkpoint, row.CommittedAt = j.manifest.Epoch, checkpoint.Instant(j.manifest.CommittedUs)
			row.RowsRead, row.StateBytes = j.status.RowsRead, checkpoint.StateBytes(j.manifest)
		}
		out.Jobs = append(out.Jobs, row)
	}
	return out, nil
}

// version returns the version of the module that the program is built from.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, m := range info.Deps {
		if m.Path == "github.com/sabot-stream/sabot" {
			return m.Version
		}
	}
	return info.Main.Version
}

// jobSnapshot is a job as of one checkpoint.
type jobSnapshot struct {
	name     string
	manifest *pb.Manifest
	status   *status.Job
	live     bool // the data comes from the coordinator
	past     bool // a specific checkpoint was requested
}

// read returns the job as of the checkpoint at. If at is empty, it returns the current state,
// preferably from the coordinator.
func (s *Server) read(ctx context.Context, job, at string) (*jobSnapshot, error) {
	if at == "" {
		if c := s.control(job); c != nil {
			ctx, cancel := context.WithTimeout(ctx, statusTimeout)
			reply, err := c.Status(ctx, &controlpb.StatusRequest{})
			cancel()
			if err == nil {
				return &jobSnapshot{name: job, manifest: reply.Manifest, status: status.Of(reply), live: true}, nil
			}
		}
	}
	return s.readStored(ctx, job, at)
}

// readStored is like read, but uses only the bucket.
func (s *Server) readStored(ctx context.Context, job, at string) (*jobSnapshot, error) {
	var manifest *pb.Manifest
	var err error
	if at == "" {
		manifest, err = health.Log{Store: s.store(job)}.Manifest(ctx)
	} else {
		manifest, _, err = s.store(job).ReadKept(ctx, at)
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, notFound("there is no job %q in bucket %s", job, s.opt.URL)
	}
	if err != nil {
		return nil, err
	}
	lag := time.Duration(-1)
	if at == "" && mirrors.Any(manifest) {
		if f, err := (health.Log{Store: s.store(job)}).Freshness(ctx, manifest); err == nil { // or else it is unknown
			lag = f.Lag
		}
	}
	return &jobSnapshot{name: job, manifest: manifest, status: status.Committed(manifest, s.opt.Clock.Now(), lag),
		past: at != ""}, nil
}

// statusTimeout limits the wait for the coordinator before read falls back to the bucket.
const statusTimeout = 2 * time.Second

func (s *Server) control(job string) Control {
	if s.opt.Control == nil {
		return nil
	}
	return s.opt.Control(job)
}

func (s *Server) store(job string) checkpoint.Store {
	return checkpoint.Store{Bucket: s.opt.Bucket, Paths: checkpoint.NewPaths(job), Clock: s.opt.Clock, Cache: &s.cache}
}
