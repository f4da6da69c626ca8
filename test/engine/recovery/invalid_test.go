package recovery

import (
	"testing"
)

func TestAnInvalidValueConcernsOnlyTheViewsThatUseIt(t *testing.T) {
	c := newChanging(t, `create materialized view ids as select id from t;
		create materialized view a as select a from t;
		create materialized view b as select id from t where b > 0;
		create materialized view ratios as select ratio from t;
		create materialized view names as select name from t;`,
		"t (id int, a int, b int, name varchar(3) not null, ratio as 10 / id)")
	c.Upsert("t", `"id": 0, "a": 1, "b": 1, "name": "ok"`, `"id": 1, "a": "x", "b": 1, "name": "ok"`,
		`"id": 2, "a": "x", "b": "y", "name": "ok"`, `"id": 3, "a": 1, "b": 1`)
	c.MustTurn()
	c.WantView("ids", 4, 0, "")
	c.WantView("a", 2, 2, `column "a"`)
	c.WantView("b", 3, 1, `column "b"`)
	c.WantView("ratios", 3, 1, "division by zero")
	c.WantView("names", 3, 1, "null")
	c.WantLetters(5, 0)

	// A null differs from the invalid value that it replaces.
	c.Upsert("t", `"id": 1, "a": null, "b": 1, "name": "ok"`, `"id": 3, "a": 1, "b": 1, "name": "ok"`)
	c.Delete("t", 2)
	c.MustTurn()
	c.WantView("ids", 3, 0, "")
	c.WantView("a", 3, 0, "")
	c.WantView("b", 3, 0, "")
	c.WantLetters(1, 4)
}

func TestAnInvalidValueInARowThatIsFilteredOutDoesNotFail(t *testing.T) {
	c := newChanging(t, `create materialized view ok as select a from t where ok;
		create materialized view positive as select id from t where a > 0 and ok;
		create materialized view either as select id from t where a > 0 or ok;
		create materialized view missing as select id from t where a is not null;`,
		"t (id int, a int, ok boolean)")
	c.Upsert("t", `"id": 1, "a": 1, "ok": true`, `"id": 2, "a": "x", "ok": false`, `"id": 3, "a": "x", "ok": null`)
	c.MustTurn()
	c.WantView("ok", 1, 0, "")
	c.WantView("positive", 1, 0, "")
	c.WantView("either", 1, 2, `column "a"`)
	c.WantView("missing", 1, 2, `column "a"`)

	c.Upsert("t", `"id": 2, "a": "x", "ok": true`)
	c.MustTurn()
	c.WantView("ok", 1, 1, `column "a"`)
	c.WantView("positive", 1, 1, `column "a"`)

	c.Upsert("t", `"id": 2, "a": "x", "ok": false`)
	c.MustTurn()
	c.WantView("ok", 1, 0, "")
	c.WantView("positive", 1, 0, "")
}

func TestAViolatedConstraintInARowThatIsFilteredOutDoesNotFail(t *testing.T) {
	c := newChanging(t, `create materialized view names as select name from t where ok;
		create materialized view ratios as select ratio from t where ok and ratio > 0;`,
		"t (id int, ok boolean, name varchar(3) not null, ratio as 10 / id)")
	c.Upsert("t", `"id": 1, "ok": true, "name": "a"`, `"id": 0, "ok": false, "name": "too long"`, `"id": 2, "ok": false`)
	c.MustTurn()
	c.WantView("names", 1, 0, "")
	c.WantView("ratios", 1, 0, "")

	c.Upsert("t", `"id": 0, "ok": true, "name": "too long"`)
	c.MustTurn()
	c.WantView("names", 1, 1, "too long")
	c.WantView("ratios", 1, 1, "division by zero")
}

func TestAComputedColumnOfAFileConcernsOnlyTheViewsThatUseIt(t *testing.T) {
	c := newChanging(t, `create table t (n int, ratio as 10 / n) with (connector = 'file', url = 'DIR/*.csv', watch = '1s');
		create materialized view numbers as select n from t;
		create materialized view ratios as select ratio from t;`)
	c.Put("1.csv", "n\n0\n1\nx\n")
	c.MustTurn()
	c.WantView("numbers", 2, 1, `"x"`)
	c.WantView("ratios", 1, 2, "")
}

func TestAFloatSumOfAppendOnlyRowsOverflows(t *testing.T) {
	c := newChanging(t, `create table t (g int, x float8, at timestamp, watermark for at as at)
			with (connector = 'file', url = 'DIR/*.csv', watch = '1s');
		create materialized view sums as select g, sum(x) as s from t group by g;
		create materialized view variances as select g, var_pop(x * g) as s from t group by g;
		create materialized view hops as select g, window_start, sum(x) as s
			from hop(t, at, interval '1 hour', interval '2 hours') group by g, window_start, window_end;`)
	c.Put("1.csv", `g,x,at
1,1e308,2025-01-01 10:00:00
2,Infinity,2025-01-01 10:00:00
2,1,2025-01-01 11:00:00
1,1e308,2025-01-01 11:00:00
1,-1e308,2025-01-02 00:00:00
`)
	c.MustTurn()
	// An infinite value is not an overflow, and a later row does not undo one.
	c.WantView("sums", 1, 1, "overflows")
	c.WantView("variances", 1, 1, "overflows")
	c.WantView("hops", 7, 1, "overflows") // two of its windows are open
}
