package session

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

func stateOf(err error) sqlstate.Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.State
	}
	return sqlstate.Code(fmt.Sprint(err))
}

// nested applies a format with one %s to itself.
func nested(format, innermost string, depth int) string {
	for range depth {
		innermost = fmt.Sprintf(format, innermost)
	}
	return innermost
}

// Each statement would take gigabytes or hours.
func TestHostileStatementsFailEarly(t *testing.T) {
	const rows, big = " from generate_series(1, 8000) n", " from (select repeat('x', 500000) a)"
	many := strings.Repeat("a, ", 1500) + "a"
	longField := "named_struct('" + strings.Repeat("k", 100_000) + "', n)"
	file := "'" + filepath.Join(t.TempDir(), "a.parquet") + "'"
	for state, statements := range map[sqlstate.Code][]string{
		sqlstate.OutOfMemory: {
			"select repeat('x', 1000000 + n)" + rows,
			"select 1" + rows + " where lpad('', 1000000 + n) = ''",
			"copy (select n, 'a' s" + rows + ") to " + file + "; select s from " + file +
				" where lpad('', 1000000 + n) = ''", // the reader evaluates this filter
			"select count(*) filter (where lpad('', 1000000 + n) = '')" + rows,
			"select 1" + rows + " join generate_series(1, 9) m on repeat('x', 1000000 + n + m) = ''",
			"select unnest(array[repeat('x', 1000000 + n)])" + rows,
			"select n, '" + strings.Repeat("x", 200_000) + "'" + rows,
			"select " + many + big,
			"select concat(" + many + ")" + big,
			"select array[" + many + "]" + big,
			"select string_agg('a', repeat('x', 500000))" + rows,
			"select regexp_count(repeat('a', 1000000), '')",
			"select length(" + nested("encode(convert_to(%s, 'utf8'), 'hex')", "'a'", 40) + ")",
			"create materialized view v as select repeat('x', 100) from generate_series(1, 90000000)",
			nested("with t as (%s) select * from t a, t b", "select 1", 40),
			"select ('[' || repeat('1e300,', 80000) || '1]')::jsonb is null",
			"select jsonb_pretty((repeat('[', 16) || repeat('1,', 50000) || '1' || repeat(']', 16))::jsonb) is null",
			"select to_jsonb(array_agg(" + longField + ")) is null" + rows,
			"select array_agg(" + longField + ")" + rows,
			nested("select "+strings.Repeat("*, ", 19)+"* from (%s) t", "select 1", 9),
			"select 'a' ~ repeat('(a?)', 10000)",
			"select regexp_extract('a', repeat('(a?)', 1000))",
			"select regexp_match(a, '(((((((.*)))))))')" + big,
			"select array_replace(string_to_array(repeat('a', 5000), null), 'a', a)" + big,
			"select array_sort(string_to_array(left(a, 100000), null))" + big,
			"with t as (select 1 " + strings.Repeat("n", 100_000) + ") select " + strings.Repeat("*, ", 99) + "* from t",
		},
		sqlstate.TooComplex: {
			"select translate(a, a, '')" + big,
			"select '" + strings.Repeat("[", 299) + strings.Repeat(" ", 1_000_000) + strings.Repeat("]", 299) + "'::jsonb",
			"select regexp_extract('a', '" + strings.Repeat("(a|b){1000}", 100) + "')",
			"select regexp_extract('a', '(?i)" + strings.Repeat("[B-\U0001e941]", 200) + "')",
		},
	} {
		for _, st := range statements {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := Open(Options{Memory: 2 << 20}).Session().Run(t.Context(), "test", st, CSV(io.Discard))
			runtime.ReadMemStats(&after)
			if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; stateOf(err) != state || allocated > 200 {
				t.Errorf("%.80s: allocated %d MiB, and got %.200v, want %s", st, allocated, err, state)
			}
		}
	}
}

// Without a memory limit, only the context can end these statements.
func TestCancelPlanningAndOneBatch(t *testing.T) {
	for _, st := range []string{
		"describe " + nested("with t as (%s) select * from t a, t b", "select 1", 40),
		"select sum(strpos('" + strings.Repeat("ab", 500_000) + "', 'a' || n)) from generate_series(1, 8000) n",
	} {
		ctx := &countdown{Context: t.Context(), checks: 2000}
		err := Open(Options{}).Session().Run(ctx, "test", st, CSV(io.Discard))
		if stateOf(err) != sqlstate.QueryCanceled {
			t.Errorf("%.80s: the error is %.200v", st, err)
		}
	}
}

func TestParsingHasTheLimitsOfAStatement(t *testing.T) {
	s := Open(Options{Memory: 8 << 20}).ClientSession()
	if _, err := s.Parse(t.Context(), "test", strings.Repeat(";", 4<<20)); stateOf(err) != sqlstate.OutOfMemory {
		t.Errorf("the error for many tokens is %.200v", err)
	}
	// For each column named case, the parser looks for a WHEN in the rest of the text.
	ctx := &countdown{Context: t.Context(), checks: 100}
	if _, err := s.Parse(ctx, "test", "select 1"+strings.Repeat(", case - 1", 5000)); stateOf(err) != sqlstate.QueryCanceled {
		t.Errorf("the error for a long lookahead is %.200v", err)
	}
}

// A stack overflow cannot be recovered, and the height of each view alone is within the limit.
func TestViewsCannotNestWithoutBound(t *testing.T) {
	s := Open(Options{}).ClientSession()
	sortedLines(t, s, "create temp view v0 as select true x")
	var err error
	for i := 1; i <= 20 && err == nil; i++ {
		const levels = 80
		query := nested("select * from (%s) t", fmt.Sprint("table v", i-1), levels)
		query = "(" + query + ")" + strings.Repeat(" union all values (true)", 200)
		err = s.Run(t.Context(), "test", fmt.Sprintf("create temp view v%d as %s", i, query), CSV(io.Discard))
	}
	if stateOf(err) != sqlstate.TooComplex || !strings.Contains(err.Error(), "the views nest too deeply") {
		t.Errorf("the error is %.200v", err)
	}
}

func TestUpdateOfViewHasTimeout(t *testing.T) {
	db := Open(Options{})
	s := db.Session()
	sortedLines(t, s, `create table t (n bigint); create materialized view v as
		select count(*) from t, generate_series(1, n); insert into t values (9000000000)`)
	db.opt.Timeout = 50 * time.Millisecond
	if err := s.Run(t.Context(), "test", "flush", CSV(io.Discard)); stateOf(err) != sqlstate.QueryCanceled {
		t.Errorf("the error is %v", err)
	}
}

func TestTimeoutNamesTheLimitThatApplied(t *testing.T) {
	for setting, want := range map[string]string{"300s": "--timeout", "1s": "at its timeout of 1s"} {
		synctest.Test(t, func(t *testing.T) {
			db := Open(Options{Timeout: time.Minute})
			s := db.Session()
			sortedLines(t, s, "set statement_timeout = '"+setting+"'")
			if err := db.lock(t.Context()); err != nil {
				t.Fatal(err)
			}
			err := s.Run(t.Context(), "test", "select 1", CSV(io.Discard))
			if stateOf(err) != sqlstate.QueryCanceled || !strings.Contains(err.Error(), want) {
				t.Errorf("with %s, the error is %v, want %q", setting, err, want)
			}
		})
	}
}

func TestWaitForLockCanBeCanceled(t *testing.T) {
	db := Open(Options{Timeout: time.Millisecond})
	if err := db.lock(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := db.Session().Run(t.Context(), "test", "select 1", CSV(io.Discard)); stateOf(err) != sqlstate.QueryCanceled {
		t.Errorf("the error is %v", err)
	}
}

type panickingOutput struct{ Output }

func (panickingOutput) Rows(arrow.RecordBatch) error { panic("a defect") }

// EXPLAIN writes its rows while it holds the lock.
func TestPanicFailsOnlyItsStatement(t *testing.T) {
	s := Open(Options{}).Session()
	for _, st := range []string{"select 1", "explain select 1"} {
		err := s.Run(t.Context(), "test", st, panickingOutput{CSV(io.Discard)})
		if stateOf(err) != sqlstate.InternalError {
			t.Errorf("%s: the error is %v", st, err)
		}
	}
	sortedLines(t, s, "create table t (a int)")
}
