package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

var server servertest.SharedPostgres

func TestMain(m *testing.M) {
	code := m.Run()
	server.Stop()
	os.Exit(code)
}

const null = "∅"

// answer is the outcome of a statement, with values in their text form. It is a session.Output.
type answer struct {
	columns []session.Column
	kinds   []string // the type of each column, as pg_type names it
	rows    [][]string
	err     error
	chooses bool // of equal values that are written differently, the statement may return any
	exit    int  // the exit code of sabot sql
}

func (a *answer) Begin(columns []session.Column) error {
	a.columns = columns
	for _, c := range columns {
		t, isArray := pgtypes.Of(c.Type)
		if isArray {
			t.Name = "_" + t.Name
		}
		a.kinds = append(a.kinds, t.Name)
	}
	return nil
}

func (a *answer) Rows(rec arrow.RecordBatch) error {
	for i := range int(rec.NumRows()) {
		row := slices.Repeat([]string{null}, len(a.columns))
		for c, column := range a.columns {
			if !rec.Column(c).IsNull(i) {
				row[c] = string(column.AppendText(nil, vector.ValueAt(rec.Column(c), i)))
			}
		}
		a.rows = append(a.rows, row)
	}
	return nil
}

func (*answer) End(string) error { return nil }

func ask(ctx context.Context, s *session.Session, statement string) (a answer) {
	a.err = s.Run(ctx, "test", statement, &a)
	if e, ok := errors.AsType[*session.Error](a.err); ok {
		a.exit = 1
		if e.WrongStatement() {
			a.exit = 2
		} else if e.State == sqlstate.InternalError || e.State == sqlstate.SystemError {
			a.exit = -1 // agrees with no answer of Postgres
		}
	}
	return a
}

// kindOf returns the name of a type of Postgres, or "" if the wire protocol of Sabot has no such type.
func kindOf(oid uint32) string {
	for _, t := range pgtypes.All {
		switch oid {
		case t.OID:
			return t.Name
		case t.ArrayOID:
			return "_" + t.Name
		}
	}
	return ""
}

// oracle runs statements in both systems.
type oracle struct {
	t        *testing.T
	url      string // of the database in Postgres
	postgres *pgconn.PgConn
	session  *session.Session
}

func newOracle(t *testing.T) *oracle { return oracleAt(t, server.Get(t).Database(t).URL) }

func oracleAt(t *testing.T, url string) *oracle {
	conn, err := pgconn.Connect(t.Context(), url+"?timezone=UTC&jit=off")
	if err != nil {
		t.Fatal(err)
	}
	db := session.Open(session.Options{Connectors: []option.Connector{postgres.Connector()}})
	t.Cleanup(func() {
		if err := errors.Join(db.Close(), conn.Close(context.Background())); err != nil {
			t.Error(err)
		}
	})
	return &oracle{t, url, conn, db.Session()}
}

func (o *oracle) expected(statement string) (a answer) {
	r := o.postgres.ExecParams(o.t.Context(), statement, nil, nil, nil, nil)
	for _, f := range r.FieldDescriptions() {
		a.columns, a.kinds = append(a.columns, session.Column{Name: f.Name}), append(a.kinds, kindOf(f.DataTypeOID))
	}
	a.rows, a.chooses = readRows(r), choosing.MatchString(statement)
	_, a.err = r.Close()
	if e, ok := errors.AsType[*pgconn.PgError](a.err); ok {
		a.exit = 1
		if (&session.Error{State: sqlstate.Code(e.Code)}).WrongStatement() {
			a.exit = 2
		}
	} else if a.err != nil {
		o.t.Fatal(a.err)
	}
	return a
}

// choosing matches the constructs that return one of several equal values.
var choosing = regexp.MustCompile(`\b(group by|distinct|min|max|mode|percentile_disc|union|intersect|except|limit|offset|over)\b`)

func readRows(r *pgconn.ResultReader) (rows [][]string) {
	for r.NextRow() {
		row := slices.Repeat([]string{null}, len(r.Values()))
		for c, v := range r.Values() {
			if v != nil {
				row[c] = string(v)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// exec runs statements that must succeed in both systems.
func (o *oracle) exec(statements ...string) {
	o.t.Helper()
	for _, s := range statements {
		if err := cmp.Or(o.expected(s).err, ask(o.t.Context(), o.session, s).err); err != nil {
			o.t.Fatalf("%s: %v", s, err)
		}
	}
}

// sortedByText matches a query whose last clause is ORDER BY, perhaps with a page.
var sortedByText = regexp.MustCompile(`order by [^()]*$`)

// once compares the answers to a statement, and returns that of Postgres.
func (o *oracle) once(statement string) (want answer, agree bool) {
	want, got := o.expected(statement), ask(o.t.Context(), o.session, statement)
	d := difference(want, got, sortedByText.MatchString(statement))
	if d == "" && want.err == nil && !slices.EqualFunc(want.columns, got.columns, sameName) {
		d = fmt.Sprintf("the columns are %v, want %v", got.columns, want.columns)
	}
	if d != "" {
		o.t.Errorf("%s\n%s", statement, d)
	}
	return want, d == ""
}

func sameName(a, b session.Column) bool { return a.Name == b.Name }

// check compares each query once. It then compares it as a view, which it fills, changes and
// empties. The first step adds the rows for which the queries are written, and the last one deletes
// all rows.
func (o *oracle) check(queries []string, steps [][]string) {
	o.exec(steps[0]...)
	views := make([]string, len(queries))
	definitions := slices.Clone(views)
	for i, q := range queries {
		if want, agree := o.once(q); agree && want.err == nil {
			views[i] = fmt.Sprint("view", i)
			definitions[i] = strings.Replace(createView(views[i], len(want.columns), q), "create", "create temporary", 1)
		}
	}
	create := func(parity int) {
		for i := parity; i < len(queries); i += 2 {
			if a := ask(o.t.Context(), o.session, definitions[i]); a.err != nil {
				o.t.Errorf("%s\n%v", definitions[i], a.err)
				views[i] = ""
			}
		}
	}
	create(0) // half of the views start from existing rows
	o.exec(steps[len(steps)-1]...)
	create(1)
	for n, step := range steps {
		o.exec(step...)
		for i, view := range views {
			if view == "" {
				continue
			}
			got := ask(o.t.Context(), o.session, "select * from "+view)
			if d := difference(o.expected(queries[i]), got, false); d != "" {
				o.t.Errorf("%s\nas a view after step %d: %s", queries[i], n, d)
				views[i] = ""
			}
		}
	}
	for i := range queries {
		if a := ask(o.t.Context(), o.session, fmt.Sprint("drop materialized view if exists view", i)); a.err != nil {
			o.t.Fatal(a.err)
		}
	}
}

func createView(name string, columns int, query string) string {
	var names []string
	for c := range columns {
		names = append(names, fmt.Sprint("c", c))
	}
	return fmt.Sprintf("create materialized view %s (%s) as %s", name, strings.Join(names, ", "), query)
}

// difference describes how got differs from want, or returns "".
func difference(want, got answer, ordered bool) string {
	if want.exit != got.exit {
		return fmt.Sprintf("exit code %d (%v), want %d (%v)", got.exit, got.err, want.exit, want.err)
	}
	if want.err != nil {
		return ""
	}
	if !slices.EqualFunc(want.kinds, got.kinds, func(w, g string) bool { return w == "" || w == g }) {
		return fmt.Sprintf("the types are %q, want %q", got.kinds, want.kinds)
	}
	w, g := want.comparable(want, ordered), got.comparable(want, ordered)
	for i := range max(len(w), len(g)) {
		if i >= min(len(w), len(g)) || w[i] != g[i] {
			return fmt.Sprintf("%d rows, want %d; from row %d:\n got %q\nwant %q", len(g), len(w), i,
				g[i:min(i+2, len(g))], w[i:min(i+2, len(w))])
		}
	}
	return ""
}

// comparable returns the rows as lines. Values keep their text, unless the statement may choose among
// equal ones, such as 1.5 and 1.50. The order of a sum of floats is unspecified, so they are rounded.
func (a answer) comparable(want answer, ordered bool) (lines []string) {
	for _, row := range a.rows {
		row = slices.Clone(row)
		for c, kind := range want.kinds {
			switch x, err := strconv.ParseFloat(row[c], 64); {
			case !want.chooses: // the text must be the same
			case kind == "float8" && err == nil:
				row[c] = strconv.FormatFloat(x+0, 'e', 12, 64) // the sum turns -0 into 0
			case kind == "numeric" && strings.Contains(row[c], "."):
				row[c] = strings.TrimSuffix(strings.TrimRight(row[c], "0"), ".")
			case kind == "": // such as citext
				row[c] = strings.ToLower(row[c])
			}
		}
		lines = append(lines, strings.Join(row, "|"))
	}
	if !ordered {
		slices.Sort(lines)
	}
	return lines
}
