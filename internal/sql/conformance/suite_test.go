package conformance

import (
	"cmp"
	"crypto/md5"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

var (
	suite   = flag.String("suite", "", "a folder with files of sqllogictest (*.test) or RisingWave (*.slt)")
	every   = flag.Int("every", 1, "run only each nth query of a suite")
	asViews = flag.Bool("views", false, "run the queries of a suite as materialized views")
)

// TestSuite logs the pass rate of an outside suite. A refusal only lowers that rate, and a wrong
// answer fails the test.
func TestSuite(t *testing.T) {
	if *suite == "" {
		t.Skip("needs -suite")
	}
	var files, whole, queries, passed int
	err := filepath.WalkDir(*suite, func(path string, _ fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err != nil || (ext != ".test" && ext != ".slt") {
			return err
		}
		db := session.Open(session.Options{})
		s := &script{t: t, session: db.Session(), byRow: filepath.Ext(path) == ".slt"}
		s.run(path)
		if s.passed == s.queries && !s.refused {
			whole++
		}
		files, queries, passed = files+1, queries+s.queries, passed+s.passed
		t.Logf("%s: %d of %d", path, s.passed, s.queries)
		return db.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("passed %d of %d queries, and %d of %d files", passed, queries, whole, files)
}

// script is one run of a file.
type script struct {
	t       *testing.T
	session *session.Session
	byRow   bool // results have a row on each line, in no certain order, instead of a value
	refused bool // a statement has failed, so later answers may differ

	seen, queries, passed int
}

var ignored = regexp.MustCompile(`(?i)^\s*(set|explain|(create|drop) (unique )?index)\b`)

func (s *script) run(path string) {
	records, err := slt.ReadFile(path)
	if err == nil {
		records, err = slt.Expand(records)
	}
	if err != nil {
		s.t.Logf("refused: %v", err)
		s.refused = true
	}
	for _, r := range records {
		if _, fails := r.ExpectedError(); fails || !r.AppliesTo("postgresql") || ignored.MatchString(r.SQL) {
			continue
		}
		switch r.Command {
		case "halt":
			return
		case "statement":
			if a := ask(s.t.Context(), s.session, r.SQL); a.err != nil {
				s.t.Logf("refused: %s: %v", r.Path, a.err)
				s.refused = true
			}
		case "query":
			s.seen++
			if s.seen%*every == 0 {
				s.query(r)
			}
		}
	}
}

func (s *script) query(r *slt.Record) {
	s.queries++
	path, query := r.Path, r.SQL
	var kinds, want string
	if len(r.Args) > 0 {
		kinds = r.Args[0]
	}
	if r.Results != nil {
		want = strings.TrimSpace(strings.Join(r.Results[0].Lines, "\n"))
	}
	if *asViews {
		// A view has no order, so its rows are compared with those of the query, which must also be right.
		got := ask(s.t.Context(), s.session, "drop materialized view if exists v; "+
			createView("v", len(kinds), query)+"; table v")
		if d := difference(ask(s.t.Context(), s.session, query), got, false); d != "" {
			s.t.Errorf("%s: %s\nas a view: %s", path, query, d)
			return
		}
	}
	a := ask(s.t.Context(), s.session, query)
	if a.err != nil {
		s.t.Logf("refused: %s: %v", path, a.err)
		return
	}
	got := ""
	if s.byRow {
		var rows []string
		for _, row := range a.rows {
			for c, v := range row {
				row[c] = cmp.Or(strings.ReplaceAll(v, null, "NULL"), "(empty)")
			}
			rows = append(rows, strings.Join(row, " "))
		}
		got, want = normalized(strings.Join(rows, "\n")), normalized(want)
	} else {
		sortValues := slices.Contains(r.Args, "valuesort")
		got = valueList(a.rows, kinds, r.IgnoresOrder(), sortValues, strings.Contains(want, "hashing to"))
	}
	switch {
	case got == want:
		s.passed++
	case s.byRow: // these files also assume RisingWave's own settings and text forms
		s.t.Logf("differs: %s: %s\n got %.200q\nwant %.200q", path, query, got, want)
	case !s.refused:
		s.t.Errorf("%s: %s\n got %.200q\nwant %.200q", path, query, got, want)
	}
}

var trailingZeros = regexp.MustCompile(`(\.\d*[1-9])0+\b|\.0+\b`)

// normalized sorts lines, and drops the differences in white space and in the scale of decimals.
func normalized(text string) string {
	lines := strings.Split(trailingZeros.ReplaceAllString(text, "$1"), "\n")
	for i, line := range lines {
		lines[i] = strings.Join(strings.Fields(line), " ")
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// valueList writes rows as sqllogictest does. kinds has I, R or T for each column.
func valueList(rows [][]string, kinds string, sortRows, sortValues, hash bool) string {
	for _, row := range rows {
		for c, v := range row[:min(len(row), len(kinds))] {
			switch x, err := strconv.ParseFloat(v, 64); {
			case v == null:
				row[c] = "NULL"
			case v == "":
				row[c] = "(empty)"
			case err == nil && kinds[c] == 'I':
				row[c] = fmt.Sprint(int64(x))
			case err == nil && kinds[c] == 'R':
				row[c] = fmt.Sprintf("%.3f", x)
			}
		}
	}
	if sortRows {
		slices.SortFunc(rows, slices.Compare)
	}
	values := slices.Concat(rows...)
	if sortValues {
		slices.Sort(values)
	}
	if hash {
		return fmt.Sprintf("%d values hashing to %x", len(values), md5.Sum([]byte(strings.Join(values, "\n")+"\n")))
	}
	return strings.Join(values, "\n")
}
