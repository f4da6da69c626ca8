package regex

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	record       = flag.Bool("record", false, "rewrite the recorded answers of Postgres")
	patternCount = flag.Int("patterns", 400, "random patterns of each kind to compare with Postgres")
	seed         = flag.Uint64("seed", 1, "of the random patterns")
)

var collations = map[Locale]string{Libc: "C.utf8", ICU: "und-x-icu", ASCII: "C"}

// The answer for a text is the text with brackets around each match, and the groups of all matches.
const answerFunction = `
create function answer(s text, pattern text, flags text, is_similar bool) returns text language plpgsql as $$
begin
	if is_similar then
		return concat(s similar to pattern escape '#', ' ', quote_nullable(substring(s similar pattern escape '#')));
	end if;
	return concat(regexp_like(s, pattern, flags), ' ', regexp_replace(s, pattern, '<\&>', flags || 'g'), (
		select string_agg(' ' || array_to_string(m, ',', 'null'), '') from regexp_matches(s, pattern, flags || 'g') m));
exception when data_exception then
	return 'error';
end $$`

func connect(t *testing.T) *pgx.Conn {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(answerFunction)
	conn, err := pgx.Connect(t.Context(), db.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// generator makes random examples.
type generator struct {
	*rand.Rand
}

func (g *generator) pick(choices string) string {
	fields := strings.Fields(choices)
	return fields[g.IntN(len(fields))]
}

// join concatenates up to limit choices, in which ␣ is a space and ␤ a line break.
func (g *generator) join(limit int, choices string) string {
	var s strings.Builder
	for range g.IntN(limit + 1) {
		s.WriteString(g.pick(choices))
	}
	return strings.NewReplacer("␣", " ", "␤", "\n").Replace(s.String())
}

func (g *generator) texts(choices string) (texts []string) {
	for range 6 {
		texts = append(texts, g.join(7, choices))
	}
	return texts
}

// pattern returns a pattern that is nearly always valid.
func (g *generator) pattern(depth int, atoms string) string {
	var s strings.Builder
	for range 1 + g.IntN(3) {
		switch choice := g.IntN(20); {
		case choice < 6 && depth > 0:
			s.WriteString("(" + g.pattern(depth-1, atoms) + ")")
		case choice < 8 && depth > 0:
			s.WriteString("(?:" + g.pattern(depth-1, atoms) + ")")
		case choice == 8 && depth > 0:
			s.WriteString(g.pick("(?= (?! (?<= (?<!") + g.pattern(depth-1, "a b .") + ")")
			continue
		case choice == 9:
			s.WriteString(g.pick(`^ $ \A \Z \m \M \y \Y [[:<:]] [[:>:]] | |`))
			continue
		default:
			s.WriteString(g.pick(atoms))
		}
		if g.IntN(2) == 0 {
			s.WriteString(g.pick("* * + + ? *? +? ?? {2} {0} {1} {1,1} {1,1}? {0,2} {1,2}? {2,} {2,3} {2}?"))
		}
	}
	if g.IntN(5) == 0 {
		s.WriteString("|" + g.pattern(depth, atoms))
	}
	return s.String()
}

// examples returns one example of each kind.
func (g *generator) examples() []example {
	const (
		tokens = `a b A é 1 2 0 8 ␣ ␤ # - - , . ^ $ | * + ? ( ( ) ) (?: (?# (?= (?<! (?i) (?x) (?n) (?q) ***= ***: ` +
			`{ } {1 {1,2} [ [ [^ ] ] [: :] [:alpha:] [:upper:] [.a.] [.-.] [=a=] \ \ \\ \b \B \c \d \W \x6 \x61 \u0061 ` +
			`\U00000061 \141 \1 \12 \400 \n \e \z \é \y`
		bracketed = `a b z A é - - - ] [ ^ \ \d \S \w \n \1 \55 \] [:digit:] [:lower:] [.-.] [=b=] ␣ # !`
		letters   = "a b A B é É ß ǅ ǆ K k İ ı i I σ ς Σ 1 ٣ _ $ - ␣ ␤ 中"
	)
	locale := Locale(g.IntN(len(collations)))
	return []example{
		{Pattern: g.pattern(2, "a a b . [ab] ()"), Texts: g.texts("a a b ␣")},
		{Pattern: "(" + g.pattern(1, "a b .") + ")" + g.join(1, "? * +") + g.pattern(2, `a b . \1 \1 \1`),
			Flags: g.join(1, "i"), Texts: g.texts("a a a b A")},
		{Pattern: g.pattern(1, `a É ß ǅ k İ i ς . \w \W \d \D \s \S [^a] [^\w] [a-k] [À-ž] [[:upper:]] [[:punct:]] \n`),
			Flags: g.join(2, "i i n p w s c"), Locale: locale, Texts: g.texts(letters)},
		{Pattern: g.join(6, tokens), Flags: g.join(1, "i x x t q n"),
			Texts: g.texts(`a a b A é 1 2 0 ␣ ␤ # - , { } ] \`)},
		{Pattern: "[" + g.join(4, bracketed) + "]", Flags: g.join(1, "i n x"), Texts: g.texts(bracketed + " ␤")},
		{Pattern: g.join(7, `a a b % % _ #" #" #% #d ## | * + ? {2} (a|ab) ( ) [ ] [^ `+
			`[a%] [[:alpha:]_] . ^ $ \ é`),
			Similar: true, Locale: ASCII, Texts: g.texts(`a a a b b % . 1 \ é`)},
	}
}

func TestRandomPatternsMatchAsInPostgres(t *testing.T) {
	conn, g := connect(t), generator{Rand: rand.New(rand.NewPCG(*seed, 2))}
	var recording strings.Builder
	lines := json.NewEncoder(&recording)
	lines.SetEscapeHTML(false)
	wrong := 0
	for i := 0; i < *patternCount && wrong < 20; i++ {
		for _, e := range g.examples() {
			query := fmt.Sprintf(`select array(select answer(s collate %q, $2, $3, $4) from unnest($1::text[]) s)`,
				collations[e.Locale])
			row := conn.QueryRow(t.Context(), query, e.Texts, e.Pattern, e.Flags, e.Similar)
			if err := row.Scan(&e.Answers); err != nil {
				t.Fatalf("%q: %v", e.Pattern, err)
			}
			if !e.check(t) {
				wrong++
			}
			if i >= 60 {
				continue
			}
			if err := lines.Encode(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !*record {
		return
	}
	if err := os.WriteFile(answersFile, []byte(recording.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// reclassified holds the characters whose class has changed between Unicode 14, which the server's
// glibc has, and Unicode 17, which Go has.
var reclassified = regexp.MustCompile(`[\x{295}\x{363}-\x{36f}\x{c04}\x{f82}\x{f83}\x{10fc}\x{1dd3}-\x{1de6}` +
	`\x{a7f2}-\x{a7f4}\x{ab69}\x{11080}\x{11081}]`)

func TestClassesAreThoseOfPostgres(t *testing.T) {
	tier.Full(t)
	conn := connect(t)
	members := func(collation, class string) (chars []rune) {
		query := fmt.Sprintf(`select array(select c from generate_series(1, 70000) c
			where c not between 55296 and 57343 and chr(c) collate %q ~ $1)`, collation)
		if err := conn.QueryRow(t.Context(), query, "[[:"+class+":]]").Scan(&chars); err != nil {
			t.Fatal(err)
		}
		return chars
	}
	// The server's ICU is newer than its glibc, so both know the characters that glibc can print.
	printable := members(collations[Libc], "print")
	var compared []rune
	for c := rune(1); c <= 70000; c++ {
		_, known := slices.BinarySearch(printable, c)
		isNew := !known && c > unicode.MaxLatin1 && isLibcPrint(c)
		if utf8.ValidRune(c) && !isNew && !reclassified.MatchString(string(c)) {
			compared = append(compared, c)
		}
	}
	if len(compared) < 67000 {
		t.Fatalf("the server and Go share only %d characters", len(compared))
	}
	for locale, collation := range collations {
		for name := range classes {
			want, is := members(collation, name), locale.class(name)
			var wrong []rune
			for _, c := range compared {
				if _, expected := slices.BinarySearch(want, c); is(c) != expected {
					wrong = append(wrong, c)
				}
			}
			if len(wrong) > 0 {
				t.Errorf("%s: %s differs for %d characters: %U", collation, name, len(wrong), wrong[:min(20, len(wrong))])
			}
		}
	}
}
