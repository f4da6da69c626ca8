package mirrors

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
)

const (
	inOneProcess  = "process"
	onACluster    = "cluster"
	asInvocations = "invocations"

	smallMemory = 1 << 20 // of every tenth round
	firstOrders = 8       // these are never deleted
	noAnswer    = 0       // in place of an HTTP status
	slowAnswer  = 1       // likewise
)

var deployments = []string{inOneProcess, onACluster, asInvocations}

// deployedJob keeps the job of a mirrorRig running.
type deployedJob struct {
	*mirrorRig
	deployment string
	processes  []*runtest.Process
	db         *session.DB
	manifest   *pb.Manifest // the last one that was read
	version    objstore.Version
}

// Manifest decodes each commit only once, however often the test polls.
func (j *deployedJob) Manifest() *pb.Manifest {
	_, version, err := j.Bucket.Get(j.Ctx, checkpoint.NewPaths("meters").Current())
	if err != nil || version != j.version {
		j.manifest, j.version = j.Cluster.Manifest(), version
	}
	return j.manifest
}

func (j *deployedJob) start() {
	switch j.deployment {
	case inOneProcess:
		j.processes = []*runtest.Process{j.background(run.Run)}
	case onACluster:
		j.processes = []*runtest.Process{j.Coordinator(), j.Worker("a"), j.Worker("b")}
	case asInvocations:
		j.processes = []*runtest.Process{j.background(run.Invoke)}
	}
}

// deploy starts the job with a script, and waits until it has committed that.
func (j *deployedJob) deploy(script string) {
	j.kill()
	j.more = script
	term := j.Manifest().GetTerm()
	j.start()
	j.until("the job to start", func() bool { return j.Manifest().GetTerm() > term })
}

func (j *deployedJob) kill() {
	for _, p := range j.processes {
		p.Kill()
	}
}

// until waits for a condition. It starts invocations, and fails if any other process ends.
func (j *deployedJob) until(what string, done func() bool, diagnostics ...func() string) {
	j.T.Helper()
	tier.Wait(j.T, what, func() bool {
		if done() {
			return true
		}
		for _, p := range j.processes {
			if p.Running() {
				continue
			}
			// An invocation reports a copy that has long been waiting, and leaves it to the next one.
			isResumable := p.Err == nil || strings.Contains(p.Err.Error(), "has been failing for")
			if !isResumable || j.deployment != asInvocations {
				j.T.Fatalf("a process has ended with %v while waiting for %s", p.Err, what)
			}
			j.start()
		}
		return false
	}, diagnostics...)
}

// edit sends a client's statement, and waits for its effect on a view's record, which may be nil.
func (j *deployedJob) edit(statement, view string, hasEffect func(*pb.Manifest, *pb.Result) bool) {
	j.T.Helper()
	ended := make(chan error, 1)
	j.Wg.Go(func() {
		const settings = "set search_path = meters; set allow_state_loss = on;"
		ended <- j.db.ClientSession().Run(j.Ctx, "client", settings+statement, session.CSV(io.Discard))
	})
	j.until(statement, func() bool {
		if len(ended) > 0 {
			if err := <-ended; err != nil {
				j.T.Fatalf("%s: %v", statement, err)
			}
		}
		manifest := j.Manifest()
		return hasEffect(manifest, checkpoint.RecordOfView(manifest, view))
	})
}

func isBuilt(m *pb.Manifest, r *pb.Result) bool {
	return r != nil && !checkpoint.Building(m, r.Operator)
}

func exists(_ *pb.Manifest, r *pb.Result) bool { return r != nil }

func isDropped(_ *pb.Manifest, r *pb.Result) bool { return r == nil }

// read returns the sorted rows of all residents, and how many each omits. The read must not fail.
func (j *deployedJob) read(isFresh bool) string {
	j.T.Helper()
	texts, errs := make([]string, len(residents)), make([]error, len(residents))
	var readers sync.WaitGroup // Concurrent reads share their rounds, which are costly for Postgres.
	for i, v := range residents {
		readers.Go(func() { texts[i], errs[i] = j.readView(v.name, isFresh) })
	}
	readers.Wait()
	if err := errors.Join(errs...); err != nil {
		j.T.Fatal(err)
	}
	return strings.Join(texts, "")
}

func (j *deployedJob) readView(view string, isFresh bool) (text string, _ error) {
	ctx, cancel := context.WithTimeout(j.Ctx, tier.Timeout)
	defer cancel()
	client, query := j.db.ClientSession(), "table meters."+view
	client.Warn = func(message string) {
		if _, omitted, ok := strings.Cut(message, " omits "); ok {
			text += fmt.Sprintln(view, "omits", strings.Fields(omitted)[0])
		}
	}
	if isFresh {
		query = "set max_staleness = 0;" + query
	}
	var rows strings.Builder
	if err := client.Run(ctx, "reader", query, session.CSV(&rows)); err != nil {
		return "", fmt.Errorf("%s: %w", query, err)
	}
	return text + fmt.Sprintln(view, slices.Sorted(strings.SplitSeq(rows.String(), "\n"))), nil
}

// neighborhood is one history of TestResultsAreTheSameAmongNeighbors.
type neighborhood struct {
	*testing.T
	random         *rand.Rand
	round          int // see kindsOfRound
	folder         string
	script         string // without neighbors
	alone, crowded *deployedJob
	statuses       sync.Map // with which the service answers, by view
	neighbors      []string // the client views
	day, files     int
}

func newRandom(seed int) *rand.Rand { return rand.New(rand.NewPCG(uint64(seed), 0)) }

func newNeighborhood(t *testing.T, server *servertest.Postgres, seed int, deployment string) *neighborhood {
	h := &neighborhood{T: t, random: newRandom(seed), round: seed / len(deployments), folder: t.TempDir()}
	service := httptest.NewServer(h)
	t.Cleanup(service.Close)
	h.script = fmt.Sprintf(neighborTables, h.folder, service.URL, eventTimes[seed%len(eventTimes)])
	last := residents[len(residents)-1]
	for _, v := range residents[:len(residents)-1] {
		h.script += "create materialized view " + v.name + " " + v.definition + ";"
	}
	h.alone, h.crowded = h.newJob(server, inOneProcess), h.newJob(server, deployment)
	h.alone.Opt.Lanes = 1
	if h.hasSmallMemory() {
		h.crowded.Opt.Memory = smallMemory
	}
	h.writeInput()
	h.alone.deploy(h.script)
	h.crowded.deploy(h.scriptWithNeighbors()) // These neighbors share the sources of the residents.
	for _, j := range []*deployedJob{h.alone, h.crowded} {
		j.until("the first rows", func() bool { return j.ask("select count(*) from meters.totals") == "3" })
		j.edit("create materialized view "+last.name+" "+last.definition, last.name, isBuilt)
	}
	h.compare()
	return h
}

func (h *neighborhood) hasSmallMemory() bool { return tier.IsFull() && h.round%10 == 5 }

func (h *neighborhood) checkStateExceedsMemory() {
	query := "select sum(length(repeat)) from meters.script_" + growingState
	got := h.crowded.ask(query)
	if size, _ := strconv.Atoi(got); size < 5*smallMemory {
		h.Errorf("%s: got %s, want at least five times the memory", query, got)
	}
}

func (h *neighborhood) newJob(server *servertest.Postgres, deployment string) *deployedJob {
	j := &deployedJob{mirrorRig: &mirrorRig{from: server.Database(h.T)}, deployment: deployment}
	h.Cleanup(j.from.DropSlots)
	j.from.Exec("create table orders (id int primary key, who int, cents int, note text, items int, tip int)",
		"create table shops (id int primary key)", "create table staff (id int primary key)",
		"create table stock (id int primary key)",
		fmt.Sprintf("insert into orders select n, n %% 3, n from generate_series(1, %d) n", firstOrders))
	h.Cleanup(func() { j.db.Close() })
	j.define(h.T, func() string { return "create mirror db from (" + j.source() + ");" })
	j.Opt.Checkpoint = 200 * time.Millisecond
	j.Opt.Partitions = 2
	j.Opt.TakeOver = true // from a killed process
	j.db = session.Open(session.Options{Bucket: j.Bucket})
	h.Cleanup(j.kill)
	return j
}

// ServeHTTP is the service of the function ask, whose argument begins with the name of a view.
func (h *neighborhood) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var argument string
	body, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(body, &argument) // a killed process may leave half a request
	view, _, _ := strings.Cut(argument, " ")
	switch status, _ := h.statuses.Load(view); status {
	case nil:
		fmt.Fprint(w, "1")
	case slowAnswer:
		time.Sleep(100 * time.Millisecond)
		fmt.Fprint(w, "1")
	case noAnswer:
		<-r.Context().Done()
	default:
		w.WriteHeader(status.(int))
	}
}

func (h *neighborhood) scriptWithNeighbors() string {
	script := h.script
	for _, k := range kindsOfRound(h.round) {
		isRequired := k.name == growingState && h.hasSmallMemory()
		if isRequired || (k.isPassive() && h.random.IntN(2) == 0) {
			h.Log("the script has", k.name)
			script += k.create("script_" + k.name)
		}
	}
	return script
}

// writeFile compresses the file, which spares each listing a search for processes that append to it.
func (h *neighborhood) writeFile(lines string) {
	h.files++
	path := filepath.Join(h.folder, fmt.Sprintf("%04d", h.files))
	old := time.Now().Add(-time.Hour) // a young file may still be growing
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	_, err := io.WriteString(w, lines)
	err = errors.Join(err, w.Close(), os.WriteFile(path, body.Bytes(), 0o600), os.Chtimes(path, old, old),
		os.Rename(path, path+".jsonl.gz"))
	if err != nil {
		h.Fatal(err)
	}
}

// writeInput changes some orders, and adds the events of a day. Some of these are
// late for hasty, but not for events.
func (h *neighborhood) writeInput() {
	h.day++
	number := func() string {
		if h.random.IntN(6) == 0 {
			return `"bad"`
		}
		return fmt.Sprint(h.random.IntN(100))
	}
	lines := fmt.Sprintf(`{"at": "%s 12:00:00", "who": 0, "cents": %s}`+"\n", h.date(0), number())
	for range 8 {
		lines += fmt.Sprintf(`{"at": "%s 06:00:00", "who": %d, "cents": %s, "zip": %s, "size": {"kg": %s, "cm": %s}}`+"\n",
			h.date(-h.random.IntN(3)), h.random.IntN(6), number(), number(), number(), number())
	}
	h.writeFile(lines)
	changes := fmt.Sprintf(`insert into orders (id, who, cents) values (%[1]d, %[1]d %% 3, %[1]d);
		update orders set cents = cents + 1 where id = %d; delete from orders where id = %d`,
		1000*h.day, 1+h.random.IntN(firstOrders), 1000*h.random.IntN(h.day))
	h.alone.from.Exec(changes)
	h.crowded.from.Exec(changes)
}

func (h *neighborhood) date(offset int) string {
	return time.Date(2020, 1, h.day+offset, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// floodWithBadCodes exceeds the limit on bad records, in a column that no resident reads.
func (h *neighborhood) floodWithBadCodes() {
	h.writeFile(strings.Repeat(fmt.Sprintf(`{"at": "%s 06:00:00", "who": 9, "code": "bad"}`+"\n", h.date(0)), 1000))
}

// compare writes more input, and checks that the residents of both jobs reach the same rows.
func (h *neighborhood) compare() {
	h.Helper()
	h.writeInput()
	want, got := h.alone.read(true), h.crowded.read(false)
	difference := func() string { return "among neighbors:\n" + got + "alone:\n" + want }
	if h.crowded.deployment != asInvocations {
		if got = h.crowded.read(true); got != want {
			h.Fatal(difference())
		}
		return
	}
	var epoch uint64
	h.crowded.until("the same rows", func() bool {
		if now := h.crowded.Manifest().Epoch; now != epoch {
			epoch, got = now, h.crowded.read(false)
		}
		return got == want
	}, difference)
}

func (h *neighborhood) moveIn(k neighborKind) {
	h.Log("a client creates", k.name)
	if k.obstruct != nil {
		h.abandonBuild(k)
		return
	}
	if k.prepare != "" {
		h.alone.from.Exec(k.prepare)
		h.crowded.from.Exec(k.prepare)
	}
	h.crowded.edit(k.create(k.name), k.name, isBuilt)
	h.neighbors = append(h.neighbors, k.name)
	if k.misbehave != nil {
		k.misbehave(h, k.name)
	}
	h.compare()
	if k.failure == "" {
		return
	}
	// This is the control: the neighbor has really been hostile.
	var failure string
	h.crowded.until(k.name+" to be set aside", func() bool {
		failure = checkpoint.RecordOfView(h.crowded.Manifest(), k.name).GetFailure().GetError()
		return failure != ""
	})
	if !strings.Contains(failure, k.failure) {
		h.Fatalf("%s has failed with %q, want %q", k.name, failure, k.failure)
	}
	if k.isSlow { // Otherwise each start would try the view again, and wait as long.
		h.statuses.Delete(k.name)
	}
}

// abandonBuild compares the residents during a build that cannot end, also after a second edit,
// and then drops its view.
func (h *neighborhood) abandonBuild(k neighborKind) {
	release := k.obstruct(h, k.name)
	h.crowded.edit(k.create(k.name), k.name, exists)
	h.compare()
	second := "after_" + k.name
	h.crowded.edit("create materialized view "+second+" as select max(cents) from orders", second, exists)
	h.neighbors = append(h.neighbors, second)
	h.compare()
	if manifest := h.crowded.Manifest(); isBuilt(manifest, checkpoint.RecordOfView(manifest, k.name)) {
		h.Fatalf("the build of %s has ended", k.name)
	}
	release()
	h.crowded.edit("drop materialized view "+k.name, k.name, isDropped)
}

func (h *neighborhood) moveOut() {
	i := h.random.IntN(len(h.neighbors))
	view := h.neighbors[i]
	h.Log("a client drops", view)
	h.neighbors = slices.Delete(h.neighbors, i, i+1)
	h.crowded.edit("drop materialized view "+view, view, isDropped)
	h.compare()
}

func (h *neighborhood) restartWithOtherScript() {
	h.Log("the job is killed, and starts with another script")
	h.crowded.kill()
	h.crowded.Opt.AllowStateLoss = true // of the neighbors that it removes
	h.crowded.deploy(h.scriptWithNeighbors())
	h.compare()
}
