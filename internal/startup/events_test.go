package startup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/sqljob"
)

// play applies one event to the world. The job never runs: only its starts are real.
//
//	table T, stream T, folder T   declares an input with the columns k, v and w
//	mirrored T                    adds a table without declaring it, for a mirror to find
//	sink T, log T                 declares a destination with the key k, or one for changes
//	script SQL                    adds a statement to the script
//	unscript TEXT                 removes the statements that contain the text
//	client SQL                    submits a request, named c1, c2 and so on; see submit
//	owner FLAGS                   submits a repair, named o1, o2 and so on; see parseFlags
//	alter T CHANGE NAME           changes an input; see alter
//	outage T, recover T           begins or ends an outage of an input, a destination or "claims"
//	deny T, fence T, allow T      makes these return a lasting error of that kind, or ends it
//	damage                        makes the manifest unreadable
//	lose                          deletes the object with the job's state
//	wait DURATION                 advances the clock
//	fail CAUSE [NAME [COLUMN]]    ends the term with a pb.Rejection of a result or a table
//	checkpoint                    completes all builds and copies
//	start [FLAGS]                 starts a new process with the current script
//	crash                         is like start, but the process dies before its first commit
//	continue                      begins the next term, or repeats a start that has failed
//
// Like a leader, start and continue begin further terms for as long as requests wait for them.
func (w *world) play(event string) {
	verb, rest, _ := strings.Cut(event, " ")
	args := strings.Fields(rest)
	switch verb {
	case "table", "stream", "folder":
		w.tables[rest] = newInertTable(verb)
		w.declare(rest, "")
	case "sink":
		w.declare(rest, ", key = ARRAY['k']")
	case "log":
		w.declare(rest, ", changes = true")
	case "mirrored":
		w.tables[rest] = newInertTable("table")
	case "script":
		w.script = append(w.script, rest)
	case "unscript":
		w.script = slices.DeleteFunc(w.script, func(s string) bool { return strings.Contains(s, rest) })
	case "client":
		w.submit(rest)
	case "owner":
		r := w.parseFlags(args)
		r.Number = uint64(len(w.ofOwner) + 1)
		r.ID = w.newID("o")
		r.Run = w.last.GetRun()
		w.ofOwner = append(w.ofOwner, r)
	case "alter":
		w.alter(args[0], args[1], args[2])
	case "outage":
		w.isDown[rest] = true
	case "recover":
		delete(w.isDown, rest)
	case "deny":
		w.faults[rest] = base.WithKind(base.Invalid, fmt.Errorf("access to %s is denied", rest))
	case "fence":
		w.faults[rest] = base.WithKind(base.Fenced, fmt.Errorf("another process has taken %s over", rest))
	case "allow":
		delete(w.faults, rest)
	case "damage":
		w.unreadable = base.WithKind(base.Corrupt, errors.New("the manifest is damaged"))
	case "lose":
		if err := w.store.Bucket.Delete(w.t.Context(), packKey); err != nil {
			w.t.Fatal(err)
		}
		// The start asks CURRENT whether the object is garbage.
		if _, err := w.store.Commit(w.t.Context(), proto.CloneOf(w.last), objstore.Absent); err != nil {
			w.t.Fatal(err)
		}
	case "wait":
		d, err := time.ParseDuration(rest)
		if err != nil {
			w.t.Fatal(err)
		}
		w.elapsed += d
	case "fail":
		w.process.failed = append(w.process.failed, w.rejection(args))
	case "checkpoint":
		w.checkpoint()
	case "start":
		flags := slices.DeleteFunc(slices.Clone(args), func(flag string) bool { return flag == "--no-self-healing" })
		w.launch(w.parseFlags(flags))
		w.process.flags.NoSelfHealing = len(flags) < len(args)
		w.lead(event)
	case "crash":
		w.launch(request.Request{})
		s := startRecord{event: event, attempts: w.begin(event).attempts, err: errors.New("its process has died")}
		w.starts = append(w.starts, s)
	case "continue":
		w.lead(event)
	default:
		w.t.Fatalf("unknown event %q", event)
	}
}

// fault returns the error of an input or a destination, or nil.
func (w *world) fault(name string) error {
	if w.isDown[name] && w.faults[name] == nil {
		return base.WithKind(base.Retry, fmt.Errorf("%s does not respond", name))
	}
	return w.faults[name]
}

func (w *world) declare(table, options string) {
	text := fmt.Sprintf("CREATE TABLE %s WITH (connector = 'inert', table = '%[1]s'%s)", table, options)
	w.script = append(w.script, text)
}

// newJobWorld plays some events in an empty world. All of their starts and requests must succeed.
func newJobWorld(t *testing.T, events string) *world {
	w := (&world{}).fork(t)
	w.idPrefix = "earlier-"
	story := w.tell(events)
	for _, s := range w.starts {
		if s.err != nil || slices.ContainsFunc(s.outcomes, isRefusal) {
			t.Fatalf("could not set up the job:\n%s", story)
		}
	}
	return w
}

// tell plays some events, one on each line, and describes the starts.
func (w *world) tell(events string) string {
	for line := range strings.Lines(events) {
		w.play(strings.TrimSpace(line))
	}
	var out strings.Builder
	for _, s := range w.starts {
		out.WriteString(s.String())
	}
	return out.String()
}

func (w *world) describeIncidents() string {
	var out strings.Builder
	for _, x := range w.last.Incidents {
		fmt.Fprintf(&out, "incident %s of %s: %s\n", x.Kind, x.Subject, abridged(x.Text))
	}
	return out.String()
}

func (w *world) checkRepairs(input string) string {
	var out strings.Builder
	for line := range strings.Lines(input) {
		verdict := "ok"
		if err := CheckRepair(w.parseFlags(strings.Fields(line)), w.last); err != nil {
			verdict = err.Error()
		}
		fmt.Fprintf(&out, "%s\n  %s\n", strings.TrimSpace(line), verdict)
	}
	return out.String()
}

// The job has one pack, in which each table of an operator takes one zero byte.
const (
	packKey  = "job/packs/a"
	packSize = 100
)

// fork returns an independent copy of the world, without its faults and its earlier starts.
func (w *world) fork(t *testing.T) *world {
	fork := &world{t: t, plan: w.plan, last: w.last, process: w.process, script: slices.Clone(w.script),
		ofOwner: slices.Clone(w.ofOwner), ofClients: slices.Clone(w.ofClients),
		tables: map[string]inertTable{}, faults: map[string]error{}, isDown: map[string]bool{},
		submitted: map[string]int{}}
	maps.Copy(fork.tables, w.tables)
	fork.process.env = nil // its connectors belong to w
	fork.store = &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
	if err := fork.store.Bucket.Put(t.Context(), packKey, make([]byte, packSize)); err != nil {
		t.Fatal(err)
	}
	return fork
}

// newID names a request. The numbers begin anew in each fork.
func (w *world) newID(kind string) string {
	w.submitted[kind]++
	return fmt.Sprint(w.idPrefix, kind, w.submitted[kind])
}

// submit adds the request of a client. It is either "cancel ID", or statements that are separated
// by semicolons, and may begin with "SET allow_state_loss = on".
func (w *world) submit(text string) {
	r := request.Request{Number: uint64(len(w.ofClients) + 1)}
	r.ID = w.newID("c")
	text, r.AllowStateLoss = strings.CutPrefix(text, "SET allow_state_loss = on; ")
	if id, ok := strings.CutPrefix(text, "cancel "); ok {
		r.Cancel = id
	} else {
		for s := range strings.SplitSeq(text, "; ") {
			r.Statements = append(r.Statements, request.Statement{Text: s})
		}
	}
	w.ofClients = append(w.ofClients, r)
}

// parseFlags reads the flags of a repair or a process. --rows=TABLE:KEY stands for the repair that
// sabot verify requests, which copies the whole table if the key is empty.
func (w *world) parseFlags(flags []string) (r request.Request) {
	for _, flag := range flags {
		switch name, value, _ := strings.Cut(flag, "="); name {
		case "--allow-state-loss":
			r.AllowStateLoss = true
		case "--fresh":
			r.StartOver = true
		case "--resnapshot":
			r.Resnapshot = append(r.Resnapshot, value)
		case "--rebuild":
			r.Rebuild = append(r.Rebuild, value)
		case "--forget":
			r.Forget = append(r.Forget, value)
		case "--rows":
			table, key, _ := strings.Cut(value, ":")
			rows := request.Rows{Source: table, Key: []string{"k"}}
			if key != "" {
				rows.Keys = [][]string{{key}}
			}
			r.RepairRows = append(r.RepairRows, rows)
		default:
			w.t.Fatalf("unknown flag %s", flag)
		}
	}
	return r
}

// alter applies add, drop, rename or retype to a column, or delete to a file. With drop-late, a
// column disappears only after the start has compiled its SQL.
func (w *world) alter(table, change, name string) {
	t := w.tables[table]
	t.columns = slices.Clone(t.columns)
	i := slices.IndexFunc(t.columns, func(c inertColumn) bool { return c.Name == name })
	switch change {
	case "add":
		t.columns = append(t.columns, newColumn(name, arrow.PrimitiveTypes.Int64))
	case "drop":
		t.columns = slices.Delete(t.columns, i, i+1)
	case "drop-late":
		t.columns[i].dropsLate = true
	case "rename":
		t.columns[i].Name = "new_" + name
	case "retype":
		t.columns[i].Type = arrow.PrimitiveTypes.Float64
	case "delete":
		t.files = slices.DeleteFunc(slices.Clone(t.files), func(file string) bool { return file == name })
	default:
		w.t.Fatalf("unknown change %q", change)
	}
	w.tables[table] = t
}

// rejection returns the error that the arguments of the event "fail" describe.
func (w *world) rejection(args []string) *pb.Rejection {
	cause, ok := pb.Rejection_Cause_value[args[0]]
	if !ok {
		w.t.Fatalf("unknown cause %q", args[0])
	}
	r := &pb.Rejection{Cause: pb.Rejection_Cause(cause), Error: "(" + strings.Join(args, " ") + ")"}
	if len(args) > 1 {
		r.Operator = w.operatorOf(args[1])
		if concernsSource(r) && w.plan.Node(args[1]) != nil { // A mirrored table is also a result of that name.
			r.Operator = args[1]
		}
	}
	if len(args) > 2 {
		r.Column = args[2]
	}
	return r
}

// operatorOf returns the operator of a result, or the first source of a table. The name "index"
// stands for the first index.
func (w *world) operatorOf(name string) string {
	for _, r := range w.last.Results {
		if r.Name == name && r.Failure == nil {
			return r.Operator
		}
	}
	for _, n := range w.plan.Nodes {
		switch {
		case n.Source != nil && (n.Name == name || n.TableName() == name),
			n.Index != nil && name == "index":
			return n.Name
		}
	}
	w.t.Fatalf("the job has no operator for %q", name)
	return ""
}

// checkpoint pretends that the job has caught up, and that each operator has stored some rows.
func (w *world) checkpoint() {
	if !w.process.inTerm {
		w.t.Fatalf("the job is not running:\n%s", w.tell(""))
	}
	m := proto.CloneOf(w.last)
	m.Epoch++
	m.Checkpointed = true
	m.Build, m.Copying, m.Outputs = nil, nil, nil
	if m.Losses != nil {
		m.Losses.Copying = false
	}
	for _, s := range checkpoint.Splits(m) {
		s.Position, s.Rows = "10", 10
		if s.Copy == pb.TableCopy_FIRST_COPY || s.Copy == pb.TableCopy_NEXT_COPY {
			s.Copy = pb.TableCopy_COPIED
		}
	}
	for _, r := range m.Results {
		if r.Failure == nil {
			r.Rows, r.Awaits = nil, nil
		}
	}
	m.Objects = []*pb.Object{{Key: packKey, Size: packSize}}
	crc := crc32.Checksum([]byte{0}, crc32.MakeTable(crc32.Castagnoli))
	for _, st := range m.Stages {
		p := st.Partitions[0]
		p.Refs = nil
		for i, t := range m.Tables {
			if t.Stage == st.Id {
				p.Refs = append(p.Refs, &pb.Reference{Table: checkpoint.SegmentTable(t), Offset: int64(i), Length: 1,
					Crc: crc, Rows: 3, Lo: p.Lo, Hi: p.Hi})
			}
		}
	}
	w.last = m
}

// process is what a leader keeps from one start to the next.
type process struct {
	script string
	flags  Flags
	env    *Env // nil until a start needs it

	next   Attempt
	inTerm bool
	failed []*pb.Rejection // in this term
}

func (w *world) launch(flags request.Request) {
	w.process = process{
		script: strings.Join(w.script, ";\n"),
		flags:  Flags{Partitions: 1, AllowStateLoss: flags.AllowStateLoss},
		next:   Attempt{Own: flags.Action},
	}
}

func (w *world) env() *Env {
	if w.process.env == nil {
		outline, err := sqljob.Parse("job.sql", w.process.script, nil, w.connector()).Plan()
		if err != nil {
			w.t.Fatal(err)
		}
		outline.Program = outline.Digest()
		w.process.env = &Env{Job: Job{Outline: outline}, Bucket: "b", Store: w.store, Clock: stoppedClock{clock.Real(), w},
			Log: slog.New(slog.DiscardHandler), Notice: func(string) {}}
	}
	return w.process.env
}

// maxTries bounds the attempts of a start, and the starts that follow one event.
const maxTries = 50

// lead commits starts until one fails, or no request waits for another. Like the coordinator, it
// ends the job instead of the term if the failures of that term cannot be contained.
func (w *world) lead(event string) {
	for range maxTries {
		if p := &w.process; p.inTerm {
			containment := Containment{Plan: w.plan, NoSelfHealing: p.flags.NoSelfHealing}
			if p.failed != nil && !containment.CanContinue(w.last, p.failed) {
				w.starts = append(w.starts, startRecord{event: event, err: errCannotContinue, before: w.last})
				return
			}
			p.next = p.next.NextTerm(p.failed, containment, w.last)
			p.inTerm, p.failed = false, nil
		}
		s := w.begin(event)
		w.starts = append(w.starts, s)
		if s.err != nil {
			return
		}
		w.last, w.plan = s.Manifest, s.Graph.Plan
		w.unreadable = nil
		w.process.inTerm = true
		if !s.MoreRequests {
			return
		}
		event = "next term"
	}
}

var errCannotContinue = errors.New("it cannot continue without the failed results")

// begin makes one start, and commits nothing.
func (w *world) begin(event string) startRecord {
	a := w.process.next
	a.ofOwner, a.ofClients, a.unreadable = w.ofOwner, w.ofClients, w.unreadable // as in ReadStart
	s := startRecord{event: event, before: w.last}
	ctx, giveUp := context.WithCancel(w.t.Context())
	defer giveUp()
	observe := func(d Decision, err error) {
		s.attempts = append(s.attempts, describeAttempt(d, err))
		if len(s.attempts) == maxTries {
			giveUp()
		}
	}
	head := checkpoint.Head{Manifest: proto.CloneOf(w.last)}
	var d Decision
	d, s.Start, s.err = begin(ctx, w.env(), w.process.flags, a, head, observe)
	if !proto.Equal(head.Manifest, w.last) {
		w.t.Fatal("the start has modified the last manifest")
	}
	if s.err == nil {
		s.outcomes = slices.Concat(d.Intent.repairs.outcomes(), d.Intent.clients.outcomes)
		s.pending = slices.Concat(request.Owner.Pending(w.ofOwner, s.Manifest),
			request.Clients.Pending(w.ofClients, s.Manifest))
	}
	return s
}
