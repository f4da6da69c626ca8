package run

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/control"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// If the leader dies during an outage of the bucket, the standby reports the outage, retries, and
// then takes over.
func TestStandbyOutlivesAnOutage(t *testing.T) {
	tier.Integration(t)
	defer goleak.VerifyNone(t)
	var away atomic.Bool
	all := fault.Wrap(shared{mem.New()}, func(fault.Call) (f fault.Fault) {
		if away.Load() {
			f.Before = sabot.WithKind(sabot.Retry, errors.New("connection refused"))
		}
		return f
	})
	first := startWatcher(t, all, time.Second, jobcmd.Coordinator{})
	first.says(leads)
	second := startWatcher(t, all, time.Second, jobcmd.Coordinator{})
	second.says("Waiting: the job is being run by")
	away.Store(true)
	first.dies()
	second.says("is not responding; retrying")
	time.Sleep(3 * time.Second) // three leases
	select {
	case code := <-second.ended:
		t.Fatalf("the standby has ended with exit %d:\n%s", code, second.out.b.String())
	default:
	}
	away.Store(false)
	second.says(leads)
	second.ends()
}

// A coordinator starts although each kind of conditional write has an ambiguous result twice: once
// without effect, and once after it has taken effect.
func TestStartWithAmbiguousWrites(t *testing.T) {
	defer goleak.VerifyNone(t)
	seen := map[string]int{}
	all := fault.Wrap(shared{mem.New()}, func(c fault.Call) (f fault.Fault) {
		if c.Op != fault.PutIf {
			return f
		}
		kind := c.Key
		if at := strings.Index(kind, "probe"); at >= 0 { // its name is random
			kind = kind[:at]
		}
		switch seen[kind]++; seen[kind] {
		case 1:
			f.Before = objstore.ErrAmbiguous
		case 2:
			f.After = objstore.ErrAmbiguous
		}
		return f
	})
	w := startWatcher(t, all, time.Second, jobcmd.Coordinator{})
	w.says(leads)
	w.ends()
	if len(seen) != 3 {
		t.Errorf("ambiguous writes of %v, want the lease, the probe and the manifest", seen)
	}
}

// If the bucket refuses the first request, the start fails without a retry.
func TestStartWithRefusingBucket(t *testing.T) {
	defer goleak.VerifyNone(t)
	all := fault.Wrap(shared{mem.New()}, func(fault.Call) fault.Fault {
		return fault.Fault{Before: sabot.WithKind(sabot.Invalid, errors.New("create the bucket first"))}
	})
	w := startWatcher(t, all, time.Second, jobcmd.Coordinator{})
	if code := <-w.ended; code != exitUsage || w.out.count("error: ") != 1 ||
		w.out.count("create the bucket first") != 1 {
		t.Errorf("exit %d:\n%s", code, w.out.b.String())
	}
}

// A standby serves its address from the start, and reports the leader and its own next step.
func TestStandbyStatus(t *testing.T) {
	defer goleak.VerifyNone(t)
	all := fault.Wrap(shared{mem.New()}, nil)
	first := startWatcher(t, all, 2*time.Second, jobcmd.Coordinator{})
	first.says(leads)
	mayLead := make(chan struct{})
	delayed := fault.Wrap(all, func(c fault.Call) fault.Fault {
		if c.Op == fault.PutIf && strings.HasSuffix(c.Key, "/LEASE") {
			<-mayLead
		}
		return fault.Fault{}
	})
	second := startWatcher(t, delayed, 2*time.Second, jobcmd.Coordinator{Listen: freeport.Must(t)})
	second.says("Waiting: the job is being run by")
	client, err := control.Dial(second.listen, control.Security{})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	status := func() control.StandbyState {
		_, err := client.Status(t.Context(), &controlpb.StatusRequest{})
		var standby *control.StandbyError
		if err = control.ConvertError(err); !errors.As(err, &standby) {
			return control.StandbyState{}
		}
		return standby.StandbyState
	}
	if s := status(); s.Job != "idle" || !strings.HasPrefix(s.Leader, "process ") || len(s.Addrs) != 1 ||
		(tier.IsAlone() && s.Silent > time.Second) {
		t.Errorf("status of the standby while the leader lives: %+v: %s", s, s)
	}
	first.dies()
	tier.Wait(t, "the standby to announce its takeover", func() bool {
		return strings.Contains(status().String(), "about to take over")
	})
	close(mayLead)
	second.says(leads)
	if _, err := client.Status(t.Context(), &controlpb.StatusRequest{}); err != nil {
		t.Errorf("status of the new leader: %v", err)
	}
	second.ends()
}
