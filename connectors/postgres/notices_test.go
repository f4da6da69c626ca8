package postgres_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The columns that the engine adds to a changelog must not pass for new columns of the table.
func TestOnlyNewColumnsAreAnnounced(t *testing.T) {
	s := newShop(t, accounts)
	s.expect("table accounts")
	s.Exec("alter table accounts add note text")
	var announced []string
	s.opt.Notice = func(text string) {
		if strings.Contains(text, "new column") {
			announced = append(announced, text)
		}
	}
	s.expect("select id, bank, cents from accounts")
	if len(announced) != 1 || !strings.Contains(announced[0], `"note"`) {
		t.Errorf("the notices are %q, want one for the column note", announced)
	}
}

func TestStarReportsAndFollowsNewColumns(t *testing.T) {
	s := newShop(t, accounts)
	script := `create table accounts with (connector = 'postgres', url = '${URL}', table = 'accounts', create = true);
		create table result (primary key (id)) with (connector = 'postgres', url = '${URL}', table = 'result', create = true);
		insert into result select * from accounts;`
	start := func(warnings int, columns, want string, resnapshot ...string) {
		t.Helper()
		var notices []string
		opt := s.opt
		opt.Resnapshot, opt.Notice = resnapshot, func(text string) { notices = append(notices, text) }
		result, err := run.Run(t.Context(), sqljob.Parse("shop.sql", strings.ReplaceAll(script, "${URL}", s.URL), nil, postgres.Connector()), opt)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{strings.Join(notices, "\n"), result.Warnings()} {
			if strings.Count(text, "new column") != warnings {
				t.Errorf("want %d warnings of a new column in:\n%s", warnings, text)
			}
		}
		s.same("select "+columns+" from result", "select "+want+" from accounts")
	}
	start(0, "*", "*")
	s.Exec("alter table accounts add city text", "update accounts set city = 'Ulm'")
	start(1, "*", "id, bank, cents")
	start(1, "*", "id, bank, cents")
	start(0, "*", "*", "accounts")
	s.Exec("alter table accounts drop bank, alter cents type bigint", "update accounts set cents = 5000000000")
	start(0, "id, cents, city", "*", "accounts")
	s.Exec("alter table accounts add note text")
	start(1, "id, cents, city", "id, cents, city")

	// A statement that names its columns has nothing to report.
	script = strings.Replace(script, "select *", "select id, cents, city", 1)
	start(0, "id, cents, city", "id, cents, city", "accounts")
}
