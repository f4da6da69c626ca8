package statement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func describe(s Statement) string {
	words := []string{[]string{"DML", "DDL", "begin", "commit", "rollback", "rollback to savepoint", "XA start",
		"XA end",
		"XA commit", "XA rollback"}[s.Kind], s.XID}
	add := func(applies bool, word string) {
		if applies {
			words = append(words, word)
		}
	}
	add(s.Target.Table != "", "of "+s.Target.String())
	for _, c := range s.Changes {
		words = append(words, []string{"keeps", "removes from", "rewrites", "replaces"}[c.Effect], c.Table.String())
		add(c.Truncates, "truncated")
		add(c.Cascades, "cascading")
		add(c.Partitions != nil, "partitions "+strings.Join(c.Partitions, ","))
		add(c.DropsPartitions, "dropped")
		add(c.Constraints != nil, "without "+strings.Join(c.Constraints, ","))
		add(c.Charset != "", "in "+c.Charset)
		for _, column := range c.Columns {
			words = append(words, []string{"+", "~", "-", ">"}[column.Action]+column.Name, column.NewName,
				column.Type.String())
			add(column.Action == Add && column.Fills, "fills")
			add(column.Action == Modify && column.MayBeNotNull, "not null")
			add(column.Action == Modify && column.Computes, "computes")
		}
	}
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ")
}

// Each line of a case is a statement in the database db, or two types with an arrow between them.
func TestStatements(t *testing.T) {
	datadriven.RunTest(t, "testdata/statements", func(_ *testing.T, d *datadriven.TestData) (out string) {
		for line := range strings.SplitSeq(d.Input, "\n") {
			if d.Cmd == "fits" {
				from, to, _ := strings.Cut(line, " -> ")
				out += fmt.Sprintln(ParseType(from).FitsIn(ParseType(to)))
			} else {
				dialect := Dialect{d.HasArg("mariadb"), d.HasArg("no_backslash_escapes"), d.HasArg("ansi_quotes")}
				out += describe(Parse(line, "db", dialect)) + "\n"
			}
		}
		return out
	})
}

func FuzzParse(f *testing.F) {
	f.Add("alter table `a`.b add (c enum('d''\\\\', \"e\") default -(1)), /*!50100 drop f */ -- g\n, rename h", false)
	f.Fuzz(func(t *testing.T, text string, isUnusual bool) {
		for _, c := range Parse(text, "db", Dialect{isUnusual, isUnusual, isUnusual}).Changes {
			for _, column := range c.Columns {
				// Positions store types as text.
				if own := column.Type; own.hasLabels() && !slices.Equal(ParseType(own.String()).Arguments,
					own.Arguments) {
					t.Errorf("%s does not have the labels %q", own, own.Arguments)
				}
			}
		}
	})
}
