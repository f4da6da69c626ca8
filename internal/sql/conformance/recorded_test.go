package conformance

import (
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	record = flag.Bool("record", false, "record the answers in testdata/slt from Postgres; implies -update")
	update = flag.Bool("update", false, "rewrite the pending markers in testdata/slt")
)

// TestRecorded compares Sabot with the recorded answers of Postgres. Each difference must have a marker,
// and each marker a difference. docs/internals/recipes.md explains the files.
func TestRecorded(t *testing.T) {
	for _, path := range recordedFiles(t) {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".slt"), func(t *testing.T) {
			t.Parallel()
			if filepath.Base(path) == "python_functions.slt" { // the unit tier needs only Go
				tier.Integration(t)
			}
			own, all := readRecords(t, path)
			if *record {
				recordAnswers(t, path, all)
			}
			found := replay(t, path, all)
			if !*record && !*update {
				checkMarkers(t, all, found)
				return
			}
			for _, r := range own {
				r.Pending = found[r]
			}
			if err := os.WriteFile(path, []byte(slt.Format(own)), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func recordedFiles(t testing.TB) []string {
	paths, err := filepath.Glob("testdata/slt/*.slt")
	if err != nil || paths == nil {
		t.Fatalf("testdata/slt has no files: %v", err)
	}
	return paths
}

// readRecords returns the records of a file as they are written, and with its includes expanded.
func readRecords(t testing.TB, path string) (own, all []*slt.Record) {
	own, err := slt.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	all, err = slt.Expand(own)
	if err != nil {
		t.Fatal(err)
	}
	return own, all
}

func place(r *slt.Record) string { return fmt.Sprintf("%s:%d", r.Path, r.Line) }

// checkMarkers ignores the reasons, so that rewording an error does not fail the test.
func checkMarkers(t *testing.T, records []*slt.Record, found map[*slt.Record][]slt.Marker) {
	lacks := func(markers []slt.Marker, m slt.Marker) bool {
		return !slices.ContainsFunc(markers, func(other slt.Marker) bool { return other.What == m.What })
	}
	for _, r := range records {
		for _, m := range found[r] {
			if lacks(r.Pending, m) {
				t.Errorf("%s: %s\ndiffers from Postgres in %s: %s", place(r), r.SQL, m.What, m.Reason)
			}
		}
		for _, m := range r.Pending {
			if lacks(found[r], m) {
				t.Errorf("%s: %q no longer holds: remove the marker, or run the test with -update", place(r), m)
			}
		}
	}
}

// replayer runs one file in Sabot.
type replayer struct {
	hasFunctions bool // the session has user-defined functions, which the YAML jobs lack

	t       *testing.T
	session *session.Session
	views   []recordedView
	found   map[*slt.Record][]slt.Marker
}

// recordedView is the materialized view of a query.
type recordedView struct {
	name  string
	query *slt.Record
	known mismatch // the differences that have a marker already
}

// replay returns the markers that the records need. path is the file that includes the others.
func replay(t *testing.T, path string, records []*slt.Record) map[*slt.Record][]slt.Marker {
	db := session.Open(session.Options{})
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	p := &replayer{t: t, session: db.Session(), found: map[*slt.Record][]slt.Marker{}}
	inSetup := true
	for _, r := range records {
		if r.Command == "" || !r.AppliesTo("sabot") {
			continue
		}
		switch r.Command {
		case "statement":
			p.hasFunctions = p.hasFunctions || strings.HasPrefix(r.SQL, "create function")
			m := compare(recordedOutcome(t, r), p.run(r.SQL), false)
			switch {
			case m.aspects == nil: // it agrees
			case r.Path != path:
				t.Fatalf("%s: an included statement cannot be pending: %s", place(r), m.reason)
			case inSetup && slices.Contains(m.aspects, refused):
				// Without their tables, the queries would all fail for the same reason.
				p.found[r] = []slt.Marker{{What: "file", Reason: m.reason}}
				return p.found
			default:
				p.mark(r, "", m)
			}
		case "query":
			inSetup = false
			p.query(r)
		case "recheck":
			p.recheck(r.Args[0])
		default:
			t.Fatalf("%s: unknown command %q", place(r), r.Command)
		}
	}
	return p.found
}

func (p *replayer) run(statement string) outcome {
	return outcomeOf(ask(p.t.Context(), p.session, statement))
}

// mark notes a mismatch. way is "view" or "job", or empty for a statement that runs once.
func (p *replayer) mark(r *slt.Record, way string, m mismatch) {
	if m.aspects != nil {
		what := strings.TrimSpace(way + " " + strings.Join(m.aspects, ","))
		p.found[r] = append(p.found[r], slt.Marker{What: what, Reason: m.reason})
	}
}

// query runs a query in all three ways. A view or a job needs a marker of its own only for the aspects
// in which the one-off query is right.
func (p *replayer) query(r *slt.Record) {
	want := recordedOutcome(p.t, r)
	once := compare(want, p.run(r.SQL), !r.IgnoresOrder())
	p.mark(r, "", once)
	if slices.Contains(once.aspects, refused) || slices.Contains(once.aspects, accepted) {
		return
	}
	if got, isScalar := p.runAsJob(r.SQL); isScalar && !p.hasFunctions {
		got.names = want.names
		if got.failed() && want.failed() { // a job reports no SQLSTATE
			got.state = want.state
		}
		p.mark(r, "job", compare(want, got, false).without(once))
	}
	if runsAsView(r) {
		p.startView(r, want, once)
	}
}

// runsAsView selects a quarter of the queries in the unit tier, because views take most of the time.
// It always selects a query whose view has a marker.
func runsAsView(r *slt.Record) bool {
	if !tier.IsUnit() || *update || *record {
		return true
	}
	isMarked := slices.ContainsFunc(r.Pending, func(m slt.Marker) bool { return strings.HasPrefix(m.What, "view") })
	return isMarked || crc32.ChecksumIEEE([]byte(r.SQL))%4 == 0
}

func (p *replayer) startView(r *slt.Record, want outcome, once mismatch) {
	v := recordedView{name: fmt.Sprint("view", r.Line), query: r, known: once}
	// A query may repeat a column name, but a view may not.
	columns := len(want.names)
	if want.failed() {
		columns = len(p.run("describe " + r.SQL).rows)
	}
	definition := createView(v.name, columns, r.SQL)
	if columns == 0 {
		definition = fmt.Sprintf("create materialized view %s as %s", v.name, r.SQL)
	}
	got := p.run(definition)
	if !got.failed() {
		got = p.run("table " + v.name)
	}
	p.checkView(&v, want, got, "")
	if !got.failed() && !want.failed() {
		p.views = append(p.views, v)
	}
}

func (p *replayer) recheck(name string) {
	for i := range p.views {
		v := &p.views[i]
		want := recordedOutcome(p.t, v.query)
		for _, result := range v.query.Results {
			if result.After == name {
				want.state, want.rows = result.State, result.Lines
			}
		}
		p.checkView(v, want, p.run("table "+v.name), "after "+name+", ")
	}
}

func (p *replayer) checkView(v *recordedView, want, got outcome, when string) {
	got.names = want.names
	m := compare(want, got, false).without(v.known)
	m.reason = when + m.reason
	p.mark(v.query, "view", m)
	v.known.aspects = slices.Concat(v.known.aspects, m.aspects)
}
