package jobtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

// Job is a SQL job under test.
type Job struct {
	File, Text string            // as for sqljob.Parse
	Params     map[string]string // values for ${NAME}; may be nil
	Timeout    time.Duration     // for processing the changes of one record; 0: one minute

	// Connectors are as for sqljob.New. They only check the options of tables, and are never opened.
	Connectors []option.Connector
}

// Test runs the file at path against a new instance of the job, and writes each mismatch and a
// summary to out. An error means that the test could not run. It has the kind Invalid if the job or
// the file is malformed.
func (j Job) Test(ctx context.Context, path string, out io.Writer) (passed bool, err error) {
	return (&runner{path: path, out: out}).run(ctx, j)
}

// Record is like Test, but replaces the expected results in the file with the actual ones. If anything
// else fails, it leaves the file alone. It never changes included files.
func (j Job) Record(ctx context.Context, path string, out io.Writer) (passed bool, err error) {
	return (&runner{path: path, out: out, records: true}).run(ctx, j)
}

// runner interprets one file.
type runner struct {
	path    string
	out     io.Writer
	records bool

	harness  *harness
	queries  []*slt.Record            // so far, for recheck
	expected map[*slt.Record][]string // the latest result of each
	recorded int
	failed   bool
}

func (r *runner) run(ctx context.Context, j Job) (passed bool, err error) {
	own, all, err := read(r.path)
	if err != nil {
		return false, sabot.WithKind(sabot.Invalid, err)
	}
	r.harness, r.expected = newHarness(j, all), map[*slt.Record][]string{}
	defer r.harness.close()
	if err := r.harness.prepare(ctx); err != nil {
		return false, err
	}
	for _, record := range all {
		proceeds, err := r.step(ctx, record)
		if err != nil {
			return false, fmt.Errorf("%s:%d: %w", record.Path, record.Line, err)
		}
		if !proceeds {
			break
		}
	}
	if !r.failed {
		if err := r.harness.start(ctx); err != nil { // a file without queries still compiles the job
			return false, err
		}
	}
	if r.recorded > 0 && !r.failed {
		if err := os.WriteFile(r.path, []byte(slt.Format(own)), 0o644); err != nil {
			return false, err
		}
	}
	r.summarize()
	return !r.failed, nil
}

// read returns the records of a file, and the records to run, which include those of other files.
func read(path string) (own, all []*slt.Record, err error) {
	if own, err = slt.ReadFile(path); err != nil {
		return nil, nil, err
	}
	if all, err = slt.Expand(own); err != nil {
		return nil, nil, err
	}
	all = slices.DeleteFunc(all, func(r *slt.Record) bool { return r.Command == "" || !r.AppliesTo("sabot") })
	for _, r := range all {
		if !isWellFormed(r) {
			return nil, nil, fmt.Errorf(`%s:%d: expected "statement ok", "statement error" or "query", with SQL on the `+
				"next line; only a query has a result, and an empty line ends a record", r.Path, r.Line)
		}
	}
	return own, all, nil
}

func isWellFormed(r *slt.Record) bool {
	switch r.Command {
	case "statement":
		_, fails := r.ExpectedError()
		counts := len(r.Args) == 2 && r.Args[0] == "count"
		isKnown := fails || counts || slices.Equal(r.Args, []string{"ok"})
		return isKnown && r.SQL != "" && r.Results == nil
	case "query":
		return r.SQL != ""
	}
	return r.Command == "recheck" && len(r.Args) == 1 && r.SQL == ""
}

// step runs a record. It reports false after a failed statement, on which later records depend.
func (r *runner) step(ctx context.Context, record *slt.Record) (proceeds bool, err error) {
	if record.Command == "recheck" {
		return true, r.recheck(ctx, record.Args[0])
	}
	got, err := r.exec(ctx, record)
	if _, ok := errors.AsType[jobError](err); ok {
		return false, err
	}
	isQuery := record.Command == "query"
	switch want, fails := record.ExpectedError(); {
	case fails && err == nil:
		r.fail(record, errors.New("expected an error, but there was none"))
		return isQuery, nil
	case fails && matches(err, want):
		// It has failed as it should.
	case err != nil:
		r.fail(record, err)
		return isQuery, nil
	case isQuery:
		r.queries = append(r.queries, record)
		r.check(record, "", got)
	case record.Args[0] == "count" && !strings.HasSuffix(got.tag, " "+record.Args[1]):
		r.fail(record, fmt.Errorf("expected a count of %s, but got %s", record.Args[1], got.tag))
	}
	return true, nil
}

// matches reports whether want is the SQLSTATE of an error, or a part of its message.
func matches(err error, want string) bool {
	if e, ok := errors.AsType[*session.Error](err); ok {
		return string(e.State) == want || strings.Contains(e.Message, want)
	}
	return strings.Contains(err.Error(), want)
}

// exec runs the statements of a record, and then the job.
func (r *runner) exec(ctx context.Context, record *slt.Record) (*answer, error) {
	// With the empty lines, errors have their positions in the file.
	statements, err := session.Parse(record.Path, strings.Repeat("\n", record.Line)+record.SQL)
	if err != nil {
		return nil, err
	}
	got := &answer{}
	for _, st := range statements {
		if err := r.harness.exec(ctx, st, got); err != nil {
			return nil, err
		}
		q, isQuery := st.Tree.(*parser.Query)
		got.ordered = !record.IgnoresOrder() && (!isQuery || q.OrderBy != nil)
	}
	return got, r.harness.settle(ctx)
}

func (r *runner) recheck(ctx context.Context, name string) error {
	for _, query := range r.queries {
		got, err := r.exec(ctx, query)
		if err != nil {
			return err
		}
		r.check(query, name, got)
	}
	return nil
}

// check compares or records the answer of a query. after is the name of a recheck, or empty.
func (r *runner) check(query *slt.Record, after string, actual *answer) {
	i := slices.IndexFunc(query.Results, func(result slt.Result) bool { return result.After == after })
	if i >= 0 {
		r.expected[query] = query.Results[i].Lines
	}
	want, got := actual.compare(query, r.expected[query])
	if slices.Equal(want, got) {
		return
	}
	if !r.records || query.Path != r.path {
		what := "the result"
		if after != "" {
			what += " after " + after
		}
		r.fail(query, fmt.Errorf("%s differs (- expected, + actual)\n%s\n----\n%s", what, query.SQL, diff(want, got)))
		return
	}
	if i < 0 {
		i = len(query.Results)
		query.Results = append(query.Results, slt.Result{After: after})
	}
	query.Results[i].Lines, r.expected[query] = got, got
	r.recorded++
}

func (r *runner) fail(record *slt.Record, err error) {
	r.failed = true
	if _, hasPosition := errors.AsType[*session.Error](err); !hasPosition {
		fmt.Fprintf(r.out, "%s:%d: ", record.Path, record.Line)
	}
	fmt.Fprintf(r.out, "%s\n\n", strings.TrimSuffix(err.Error(), "\n"))
}

// summarize prints the verdict, and the rows that the job has dropped: they often explain a mismatch,
// and a recording would otherwise hide them.
func (r *runner) summarize() {
	verdict, counts := "ok  ", []string{english.Plural(len(r.queries), "query", "queries")}
	if r.failed {
		verdict = "FAIL"
	} else if r.records {
		counts = append(counts, fmt.Sprint(r.recorded, " recorded"))
	}
	result := r.harness.result
	if result.Late > 0 {
		counts = append(counts, english.Plural(int(result.Late), "late row", ""))
	}
	if n := int(result.Dead + result.Failing); n > 0 {
		counts = append(counts, english.Plural(n, "rejected row", "")+": see the table "+deadLetters)
	}
	fmt.Fprintf(r.out, "%s %s (%s)\n", verdict, r.path, strings.Join(counts, ", "))
}
