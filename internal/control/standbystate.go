package control

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sabot-stream/sabot/internal/control/pb"
)

// StandbyState is the state of a coordinator process that does not lead its job.
type StandbyState struct {
	Job    string
	Leader string        // human-readable; empty if unknown
	Addrs  []string      // known addresses of the leader
	Silent time.Duration // time since the leader's last heartbeat
	Lease  time.Duration // how long the leader may be silent before this process takes over
	Outage string        // the current bucket error, if any
}

// String names the leader, or explains when this process will take over.
func (s StandbyState) String() string {
	job := fmt.Sprintf("job %q", s.Job)
	switch {
	case s.Outage != "":
		return fmt.Sprintf("this coordinator of %s stands by and cannot take over at the moment: %s; "+
			"it tries again until the bucket answers", job, s.Outage)
	case s.Leader == "":
		return fmt.Sprintf("this coordinator is about to lead %s, or is waiting for its first input", job)
	case s.Silent > s.Lease/3:
		return fmt.Sprintf("the coordinator that leads %s (%s) has not answered for %s: "+
			"this standby is about to take over, unless it answers again",
			job, s.Leader, s.Silent.Round(100*time.Millisecond))
	}
	at := ""
	if len(s.Addrs) > 0 {
		at = " at " + strings.Join(s.Addrs, " or ")
	}
	return fmt.Sprintf("this coordinator stands by: %s leads %s%s, and was alive %s ago",
		s.Leader, job, at, s.Silent.Round(100*time.Millisecond))
}

// StandbyError is a standby's response to any request that needs the leader.
type StandbyError struct{ StandbyState }

func (e *StandbyError) Error() string { return e.String() }

// standbyError returns the StandbyError of this process as a gRPC status.
func (s *Server) standbyError() error {
	var now StandbyState
	if s.standby != nil {
		now = s.standby()
	}
	st := status.New(codes.Unavailable, now.String())
	detailed, err := st.WithDetails(&controlpb.Standing{
		Job:      now.Job,
		Leader:   now.Leader,
		Addrs:    now.Addrs,
		SilentUs: now.Silent.Microseconds(),
		LeaseUs:  now.Lease.Microseconds(),
		Outage:   now.Outage,
	})
	if err != nil {
		return st.Err()
	}
	return detailed.Err()
}

// standbyIn returns the StandbyError that a gRPC status contains, or nil if there is none.
func standbyIn(s *status.Status) error {
	for _, d := range s.Details() {
		if x, ok := d.(*controlpb.Standing); ok {
			return &StandbyError{StandbyState{
				Job:    x.Job,
				Leader: x.Leader,
				Addrs:  x.Addrs,
				Silent: time.Duration(x.SilentUs) * time.Microsecond,
				Lease:  time.Duration(x.LeaseUs) * time.Microsecond,
				Outage: x.Outage,
			}}
		}
	}
	return nil
}
