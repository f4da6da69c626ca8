package mirrors

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/harm"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// modes lists the ways to run a job. The mode clients is like long, but the job has clients instead
// of the destinations that are expensive to read.
var modes = []string{"long", "invocations", "cluster", "clients"}

// deployment runs a rig's job in one of the modes, and kills it at random.
type deployment struct {
	*mirrorRig
	mode      string
	r         *rand.Rand
	processes []*runtest.Process // the leader, and any workers

	judge    *harm.Judge // of the source; only random histories have one
	restarts int         // events that may cost a new stream of the log, although the term continues
}

func newDeployment(rig *mirrorRig, seed uint64, mode string) *deployment {
	return &deployment{mirrorRig: rig, mode: mode, r: rand.New(rand.NewPCG(seed, uint64(len(mode))))}
}

func (m *deployment) start() {
	switch m.mode {
	case "long", "clients":
		m.processes = []*runtest.Process{m.background(run.Run)}
	case "invocations":
		m.processes = []*runtest.Process{m.background(run.Invoke)}
	default:
		m.processes = []*runtest.Process{m.Coordinator(), m.Worker("first"), m.Worker("second")}
	}
}

func (m *deployment) kill() {
	for _, p := range m.processes {
		p.Kill()
	}
	m.processes = nil
}

// disturb may kill a process at a random moment, and replaces it.
func (m *deployment) disturb() {
	if m.processes == nil {
		return
	}
	if m.mode == "invocations" && !m.processes[0].Running() {
		m.start()
	}
	time.Sleep(time.Duration(m.r.IntN(400)) * time.Millisecond)
	if m.r.IntN(3) > 0 {
		return
	}
	i := m.r.IntN(len(m.processes))
	m.processes[i].Kill()
	m.restarts++
	switch {
	case m.mode != "cluster":
		m.start()
	case i == 0:
		m.processes[0] = m.Coordinator()
	default:
		m.processes[i] = m.Worker(fmt.Sprint("worker-", m.IDs.Add(1)))
	}
}

// converge waits until difference returns "".
func (m *deployment) converge(difference func() string) {
	if m.mode == "invocations" { // one that begins after the last change must suffice
		m.kill()
		m.start()
		<-m.processes[0].Ended
		if p := m.processes[0]; p.Err != nil || p.Res.End != run.InvocationIdle {
			m.T.Fatalf("the invocation ended with %q, %v", p.Res.End, p.Err)
		}
		if d := difference(); d != "" {
			m.T.Fatal(d)
		}
		return
	}
	if m.processes == nil {
		m.start()
	}
	m.await(difference, m.processes...)
}

// expectNoHarm ends the measurements of the source, and checks them.
func (m *deployment) expectNoHarm() {
	for _, violation := range m.judge.Verdict(m.restarts + int(m.Manifest().Term)) {
		m.T.Error(violation)
	}
}

// lakeIsIdle reports whether the mirror to Iceberg has no copy in progress and no output waiting.
func (m *deployment) lakeIsIdle() bool {
	manifest := m.Manifest()
	for src, s := range checkpoint.Splits(manifest) {
		if strings.HasPrefix(src.Name, "lake.") && s.Copy != pb.TableCopy_COPIED {
			return false
		}
	}
	return !slices.ContainsFunc(manifest.Outputs, func(o *pb.Output) bool { return strings.HasPrefix(o.Sink, "lake.") })
}
