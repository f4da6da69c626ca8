package mysql_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/arrow/collation"
	allconnectors "github.com/sabot-stream/sabot/connectors/all"
	sqlsession "github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// commonCollations returns the defaults of the server's versions, and the other collations in wide use.
func commonCollations(db *session) []string {
	names := strings.Fields("utf8mb4_general_ci utf8mb4_unicode_ci utf8mb4_unicode_520_ci utf8mb4_bin latin1_swedish_ci")
	if db.Server.MariaDB {
		return append(names, "utf8mb4_general_nopad_ci", "utf8mb4_uca1400_ai_ci", "utf8mb4_uca1400_as_cs")
	}
	return append(names, "utf8mb4_0900_ai_ci", "utf8mb4_0900_as_cs")
}

func allCollations(db *session) []string {
	if db.Server.MariaDB { // its other view has the uca1400 collations without their character sets
		return db.Rows("select full_collation_name from information_schema.collation_character_set_applicability")
	}
	return db.Rows("select collation_name from information_schema.collations")
}

// awkward has strings that some collations equate, ignore, expand, or sort before a space.
var awkward = strings.Split("a|A|ä|Ä|á|a\u0301|\u0301|ae|æ|b|s|S|ss|ß|i|I|İ|ı|o|ö|z|Z|ж|Ж|й|и|\u0306|1|¹|½|%|％|_|-|"+
	" | |  |\t|\u00a0|\u00ad|\x01|ﬁ|fi|中|한|ᄒ|😀|😁|€|ÿ|l|·|เ|ก|一|⼀", "|")

func awkwardString(random *rand.Rand, maxParts int) (s string) {
	for range random.IntN(maxParts + 1) {
		s += awkward[random.IntN(len(awkward))]
	}
	return s
}

// Characters and random strings have the server's order and equality. The full tier has all
// collations that both know, and all assigned characters.
func TestCollationsMatchTheServer(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var values []string // without U+0000, which MariaDB sorts before the empty string
	for r := range rune(unicode.MaxRune + 1) {
		isDense := r < 0x500 || (tier.IsFull() && (r < 0x20000 || r>>12 == 0x2F || r>>12 == 0xE0))
		if r > 0 && utf8.ValidRune(r) && (isDense || r%499 == 0) {
			values = append(values, fmt.Sprintf("(x'%x')", string(r)))
		}
	}
	for range 2000 {
		values = append(values, fmt.Sprintf("(x'%x')", awkwardString(random, 4)))
	}
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (s varchar(20) collate utf8mb4_bin)", "insert into t values "+strings.Join(values, ","),
			"set sql_mode = '', sort_buffer_size = 64 << 20")
		names := commonCollations(db)
		if tier.IsFull() {
			names = allCollations(db)
		}
		for _, name := range names {
			c, err := collation.Named(name)
			if err != nil {
				continue
			}
			charset, _, _ := strings.Cut(name, "_")
			selected := "true"
			if charset != "utf8mb4" && !slices.Contains(commonCollations(db), name) {
				selected = "char_length(s) <> 1 or ord(s) < 0xE30000 or ord(s) % 97 = 0"
			}
			checkRanks(t, c, db.Rows(fmt.Sprintf(`select hex(s), dense_rank() over (order by c) r
				from (select s, convert(s using %s) collate %s c from t where %s) texts
				where hex(convert(c using utf8mb4)) = hex(s) order by r`, charset, name, selected)))
		}
	})
}

// Letters have the server's cases. The full tier has all collations.
func TestCasesMatchTheServer(t *testing.T) {
	const letters = "aZıİiIÿŸµßẞſǅșȘςжЖёєაᲐꭰⅦⓐ𐐀𞤢ꟀａＡ"
	onBoth(t, func(t *testing.T, db *session) {
		names := append(commonCollations(db), "utf8mb4_turkish_ci", "gbk_chinese_ci")
		if tier.IsFull() {
			names = slices.DeleteFunc(allCollations(db), func(name string) bool { return name == "binary" })
		}
		db.Exec("set sql_mode = ''")
		for _, name := range names {
			charset, _, _ := strings.Cut(name, "_")
			// The spaces are there because MySQL truncates a string that grows.
			row := db.Rows(fmt.Sprintf(`select s, lower(s), upper(s)
				from (select convert('%s    ' using %s) collate %s s) t`, letters, charset, name))[0]
			want := strings.Split(strings.ReplaceAll(row, " ", ""), ",")
			cases := collation.CasesOf(name)
			if lower, upper := cases.Lower(want[0]), cases.Upper(want[0]); lower != want[1] || upper != want[2] {
				t.Errorf("%s: the cases are %s and %s, want %s and %s", name, lower, upper, want[1], want[2])
			}
		}
	})
}

// checkRanks compares a collation with rows that have a string in hexadecimal and its rank, in ascending order.
func checkRanks(t *testing.T, c *collation.Collation, rows []string) {
	form := func(s string) string {
		if c.IsDeterministic() {
			return s
		}
		return string(c.AppendKeyForm(nil, s))
	}
	var previous, previousRank string
	failures := 0
	for i, row := range rows {
		digits, rank, _ := strings.Cut(row, ",")
		decoded, _ := hex.DecodeString(digits)
		s, want := string(decoded), -1
		if rank == previousRank {
			want = 0
		}
		isFormValid := form(form(s)) == form(s) && bytes.Equal(c.AppendKey(nil, form(s)), c.AppendKey(nil, s))
		if i > 0 && (c.Compare(previous, s) != want || (form(previous) == form(s)) != (want == 0) || !isFormValid) {
			t.Errorf("%s: %+q and %+q compare as %d, want %d; their forms are %+q and %+q", c.Name(), previous, s,
				c.Compare(previous, s), want, form(previous), form(s))
			if failures++; failures == 3 {
				return
			}
		}
		previous, previousRank = s, rank
	}
}

// randomQuery returns a query over the table t that means the same in both dialects. It returns only
// integers, because either side may choose any spelling of a group.
func randomQuery(random *rand.Rand, literal func(maxParts int) string) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := func(table string) string {
		return strings.ReplaceAll(pick("$a", "$a", "$b", "trim($a)", "left($a, 1)", "right($b, 2)", "concat($a, $b)",
			"concat($a, "+literal(1)+")", "substr($b, 2)", "replace($a, 'a', 'S')", "coalesce(nullif($a, 'A'), $b)",
			"case when $flag then $a else 'Z' end", "reverse($a)", "greatest($a, $b)", "lower($c)", "upper($c)",
			"concat($e, '')", "coalesce(nullif($e, 'c'), $a)"), "$", table)
	}
	x, y := text(""), text("")
	for strings.HasPrefix(x, "greatest") { // its spelling is arbitrary, which LIKE would show
		x = text("")
	}
	return pick(
		fmt.Sprintf("select id from t where %s %s %s", x, pick("=", "<>", "<", ">="), pick(y, literal(2))),
		fmt.Sprintf("select id from t where %s in (%s, %s, %s)", y, literal(1), literal(1), literal(2)),
		fmt.Sprintf("select id from t where %s between %s and %s", y, literal(1), literal(2)),
		fmt.Sprintf("select id from t where %s like concat(%s, %s, %s)", x, pick("''", "'%'", "'_'"), literal(1),
			pick("''", "'%'")),
		fmt.Sprintf("select id from t where %s like %s", x, pick("'a%'", "'%S_'", literal(2), "'%a%o%'", "b")),
		fmt.Sprintf("select id, position(%s in %s) p from t", pick("'a'", "'S'", "'Z'", "' '"), x),
		fmt.Sprintf("select min(id) id, count(*) n from t group by %s", y),
		fmt.Sprintf("select count(distinct %s) n from t", y),
		fmt.Sprintf("select count(*) n from (select %s s from t union select %s from t) u", x, y),
		fmt.Sprintf("select id from t order by %s %s, id limit 7", y, pick("", "desc")),
		fmt.Sprintf("select id, rank() over (partition by left(b, 1) order by %s) r from t", y),
		fmt.Sprintf("select id from t where %s = (select %s(%[1]s) from t)", y, pick("min", "max")),
		fmt.Sprintf("select l.id, count(*) n from t l join t r on %s = %s group by l.id", text("l."), text("r.")),
		"select l.id, count(*) n from t l join t r on l.a = r.exact group by l.id",
		fmt.Sprintf("select id from t l where %s %s in (select %s from t r where r.flag)", text("l."), pick("", "not"),
			text("r.")),
		fmt.Sprintf("select id from t where e %s %s", pick("=", "<", ">="),
			pick("'a'", "'A'", "'B'", "a", "(select max(e) from t)")),
		fmt.Sprintf("select id from t order by %s, id limit 40", pick("e", "coalesce(e, 'a')", "least(e, 'c')")),
		fmt.Sprintf("select id from t where %s", pick("flag", "not flag", "flag = true", "flag is true", "flag is not false",
			"flag and id > 9", "flag = 2", "flag <> false")),
	)
}

// Views over random strings give the server's answers, also after changes.
func TestViewsMatchTheServer(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		for i, name := range commonCollations(db) {
			t.Run(name, func(t *testing.T) {
				checkViews(t, db.Server.Database(t), name, rand.New(rand.NewPCG(uint64(i), 7)))
			})
		}
	})
}

func checkViews(t *testing.T, db *session, name string, random *rand.Rand) {
	charset, _, _ := strings.Cut(name, "_")
	literal := func(maxParts int) string {
		for {
			s := awkwardString(random, maxParts)
			isForeign := charset == "latin1" && strings.ContainsFunc(s, func(r rune) bool { return r > unicode.MaxLatin1 })
			// In these collations, MySQL's hash tables disagree with its comparisons about the padding of a
			// string that ends in a no-break space, or in a space and an ignored character.
			hidesPadding := strings.Contains(name, "unicode") && strings.ContainsAny(s, "\u00a0\u00ad\x01\u0301\u0306")
			if !isForeign && !hidesPadding {
				return "'" + s + "'"
			}
		}
	}
	insert := func(from, to int) {
		var rows []string
		for id := from; id < to; id++ {
			rows = append(rows, fmt.Sprintf("(%d, %s, %s, '%s', %s, %d, %d)", id, literal(3), literal(2),
				[]string{"Zola", "ÉMILE", "ÿµ ", "zola"}[random.IntN(4)], literal(2), random.IntN(3), 1+random.IntN(3)))
		}
		db.Exec("replace into t values " + strings.Join(rows, ", "))
	}
	db.Exec(fmt.Sprintf(`create table t (id int primary key, a varchar(20), b varchar(20), c varchar(20),
		exact varchar(20) collate %s_bin, flag boolean, e enum('c', 'a', 'B')) collate %s`, charset, name))
	// A materialized subquery truncates the outer string to the length of its own column.
	db.Exec("set optimizer_switch = 'materialization=off'")
	script := fmt.Sprintf("create table t with (connector = 'mysql', url = '%s', table = 't');\n", db.URL)
	queries := make([]string, 20)
	if tier.IsFull() {
		queries = make([]string, 300)
	}
	for i := range queries {
		queries[i] = randomQuery(random, literal)
		script += fmt.Sprintf("create materialized view v%d as %s;\n", i, queries[i])
	}
	store := mem.New()
	for _, ids := range [][2]int{{0, 80}, {50, 100}} {
		insert(ids[0], ids[1])
		options := run.Options{Store: store, UntilIdle: true}
		_, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil, allconnectors.Connectors()...), options)
		must(t, err)
		reader := sqlsession.Open(sqlsession.Options{Bucket: store})
		defer reader.Close()
		for i, query := range queries {
			var out strings.Builder
			must(t, reader.Session().Run(t.Context(), "test.sql", fmt.Sprint("table j.v", i), sqlsession.CSV(&out)))
			got, want := strings.Fields(out.String())[1:], db.Rows(query)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("%+q returns\n%s, want\n%s", query, got, want)
			}
		}
	}
}

// Text from JSON ignores trailing spaces, and yields to the collation of a column.
func TestTextFromJSON(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, j json, s varchar(9) collate utf8mb4_general_ci)",
			`insert into t values (1, '{"a": "x"}', 'X'), (2, '{"a": "x "}', 'y'), (3, '{"a": "X"}', 'x')`,
			"create view copied as select * from t")
		queries := []string{
			"select id from t where $ = 'x'",
			"select id from t where $ = s",
			"select id from t where concat($, ' ') in ('x', 'y')",
			"select min(id) from t group by $",
			"select count(distinct $) from (select j from t union all select j from t) u",
			"select id from (select id, lag(j) over (order by id) j from t) u where $ = 'x'",
			"select id from copied where $ = 'x  '",
		}
		script := fmt.Sprintf(`create mirror db from (connector = 'mysql', url = '%s');
			create materialized view copied as select * from t;
			create materialized view nested with (history = '1h') as select id, jsonb_build_array(j::jsonb) list from t;
			create materialized view unrelated as select count(*) from t, (values ('{"a": "x "}'::jsonb)) o(doc)
				where doc->>'a' = 'x';`, db.URL)
		wants := map[string][]string{"table j.unrelated": {"0"}}
		for i, query := range queries {
			want := db.Rows(strings.ReplaceAll(query, "$", "json_unquote(json_extract(j, '$.a'))"))
			query = strings.ReplaceAll(query, "$", "j::jsonb->>'a'")
			script += fmt.Sprintf("create materialized view v%d as %s;\n", i, query)
			wants[fmt.Sprint("table j.v", i)] = want
			wants[strings.NewReplacer("from t", "from j.t", "copied", "j.copied").Replace(query)] = want
		}
		store := mem.New()
		options := run.Options{Store: store, UntilIdle: true}
		_, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil, allconnectors.Connectors()...), options)
		must(t, err)
		const ofComputed = "select id from j.nested where list->0->>'a' = 'x'"
		_, err = run.Run(t.Context(), sqljob.Parse("f.sql", "create materialized view v as "+ofComputed, nil), options)
		must(t, err)
		wants[ofComputed], wants["table f.v"] = wants["table j.v0"], wants["table j.v0"]
		reader := sqlsession.Open(sqlsession.Options{Bucket: store})
		defer reader.Close()
		for query, want := range wants {
			var out strings.Builder
			must(t, reader.Session().Run(t.Context(), "test.sql", query, sqlsession.CSV(&out)))
			got := strings.Fields(out.String())[1:]
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("%s returns %s, want %s", query, got, want)
			}
		}
	})
}
