package fresh

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
)

const (
	// restartPatience is how long the client looks for the successor of a leader that has gone.
	restartPatience = 2 * time.Second
	// failoverPatience replaces it if the leader may be frozen, or may have a standby that has to
	// wait for the lease to expire.
	failoverPatience = 20 * time.Second
	// addressPatience replaces it if the leader has no usable address. It may be about to advertise
	// one.
	addressPatience = 300 * time.Millisecond
	// searchInterval is the longest pause between two looks at the lease.
	searchInterval = 200 * time.Millisecond
	// leasedInterval replaces it while an invocation holds the lease, which may last for minutes.
	leasedInterval = time.Second
	// wakeLifetime is how long the client wakes a function without looking at the lease again. A
	// process may have taken the job over.
	wakeLifetime = 5 * time.Second
)

// caller remembers how to reach a job.
type caller struct {
	outdated atomic.Bool // the location must be read again; any goroutine may set it

	location *health.Location // nil: it must be read
	located  time.Time
	loss     *loss // nil unless the last call to a leader has failed
	failures int   // consecutive calls that have brought no progress
	function function
}

// loss describes a leader that has stopped answering.
type loss struct {
	nonce    string
	since    time.Time
	patience time.Duration
}

// call asks the job once. If the reply is not done, the next call may follow at once, because this
// one has made any pause that is due. An error is final.
func (j *job) call(r request) (Reply, error) {
	c := &j.caller
	isWaking := c.location != nil && c.location.Wake != "" && c.location.Leader.Owner == ""
	isExpired := isWaking && j.client.clock.Now().Sub(c.located) > wakeLifetime
	// A private bucket has no lease, so no call fails when its leader ends. Only a new location can
	// tell whether the job has failed.
	hasEnded := c.location != nil && !isWaking && c.location.Leader.Owner == "" && serverInProcess(*c.location) == nil
	if c.outdated.Swap(false) || isExpired || hasEnded {
		c.location = nil
	}
	if c.location == nil {
		if finished, err := j.locate(); err != nil || finished.Done {
			return finished, err
		}
	}
	at := *c.location
	reply, err := j.callAt(at, r)
	isExpected := j.name == j.client.hosted && !j.client.hasHostedFailed()
	if errors.Is(err, ErrUnreachable) && isExpected && serverInProcess(at) == nil {
		return j.search(fmt.Sprintf("this process has yet to start it (%v)", err)), nil
	}
	if err != nil {
		c.location = nil
	}
	if err != nil || reply.Done {
		c.failures = 0
	}
	return reply, err
}

// locate reads the job's location. If the job has finished, it returns a completed reply instead.
func (j *job) locate() (Reply, error) {
	ctx, cancel := context.WithTimeout(j.client.life, bucketTimeout)
	defer cancel()
	var finished Reply
	location, err := j.health.Locate(ctx, func() (*pb.Manifest, error) {
		commit, err := j.client.cache.Newest(ctx, j.name)
		if err != nil {
			return nil, err
		}
		if commit.Manifest().FinishedUs != 0 {
			finished = Completed(commit.Manifest())
		}
		return commit.Manifest(), nil
	})
	if err == nil && !finished.Done {
		j.caller.location, j.caller.located = &location, j.client.clock.Now()
		j.isFunction.Store(location.Wake != "")
	}
	return finished, err
}

// callAt chooses the transport.
func (j *job) callAt(at health.Location, r request) (Reply, error) {
	c, now := &j.caller, j.client.clock.Now()
	server := serverInProcess(at)
	hasLeader := server != nil || at.Leader.Owner != ""
	// A lease is renewed lazily, so a killed process keeps it even after the job has moved to
	// Lambda.
	isAbandoned := c.loss != nil && c.loss.nonce == at.Leader.Nonce && now.Sub(c.loss.since) > c.loss.patience
	switch {
	case at.Wake != "" && at.Leader.IsInvocation: // another invocation would be billed for nothing
		return j.retryAfter(leasedInterval, "its function is still running"), nil
	case at.Wake != "" && (!hasLeader || isAbandoned):
		c.location.Leader.Owner = ""
		return j.wake(at.Wake)
	case hasLeader:
		return j.callLeader(at, server, r)
	case at.Leader.Died != nil && c.loss != nil && now.Sub(c.loss.since) < c.loss.patience:
		// A file bucket reports a frozen leader as dead before a standby takes over.
		return j.search("its leader has stopped responding"), nil
	case at.Failure != nil:
		return Reply{}, j.failed(at.Failure.Cause())
	case at.Invoked, at.Leader.IsInvocation:
		return Reply{}, unreachable(j.name, "runs as a function that cannot be woken", "")
	case c.loss != nil && now.Sub(c.loss.since) < restartPatience: // a standby may be about to take the free lease
		return j.search("it has no leader"), nil
	}
	return Reply{}, unreachable(j.name, "is not running", "")
}

// callLeader asks the holder of the lease. server is nil unless that is this process.
func (j *job) callLeader(at health.Location, server *Server, r request) (reply Reply, err error) {
	c := &j.caller
	r.Nonce = at.Leader.Nonce
	if server != nil {
		reply, err = server.sync(j.client.life, r)
	} else {
		reply, err = j.client.post(j.client.life, at.Leader.SyncAddrs, r)
	}
	if err == nil {
		c.loss, c.failures = nil, 0
		return reply, nil
	}
	now := j.client.clock.Now()
	if c.loss == nil || c.loss.nonce != r.Nonce {
		c.loss = &loss{nonce: r.Nonce, since: now}
	}
	switch {
	case errors.Is(err, errNoAddress):
		c.loss.patience = addressPatience
	case errors.Is(err, errSilent), at.Leader.MayHaveStandby:
		c.loss.patience = failoverPatience
	default:
		c.loss.patience = restartPatience
	}
	switch {
	case at.Wake != "", now.Sub(c.loss.since) < c.loss.patience:
		return j.search(fmt.Sprintf("its leader (%s) does not answer: %v", at.Leader.Owner, err)), nil
	case errors.Is(err, errNoAddress):
		return Reply{}, unreachable(j.name, "cannot be reached from here: start it with --http",
			"its leader is "+at.Leader.Owner)
	}
	return Reply{}, unreachable(j.name, "cannot be reached", fmt.Sprintf("its leader (%s) does not answer at %s: %v",
		at.Leader.Owner, strings.Join(at.Leader.SyncAddrs, ", "), err))
}

// search pauses, and makes the next call look for a new leader.
func (j *job) search(waiting string) Reply { return j.retryAfter(searchInterval, waiting) }

// retryAfter pauses for at most limit, and makes the next call read the job's location again.
func (j *job) retryAfter(limit time.Duration, waiting string) Reply {
	c := &j.caller
	j.setWaiting(waiting)
	_ = j.client.clock.Sleep(j.client.life, jitter(backoff(c.failures, limit))) // serve notices a closed client
	c.location = nil
	c.failures++
	return Reply{Waiting: waiting}
}

// jitter keeps the invocations of two servers from fencing each other in step.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
