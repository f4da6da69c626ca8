package systems

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	countView = "create materialized view total as select count(*) as n from numbers;\n"
	evenView  = "create materialized view even as select n from numbers where n % 2 = 0;\n"
)

func TestWhichRowsANewInsertGets(t *testing.T) {
	const now, all, further = "begin = 'now',", "including the old ones", "it gets the rows from checkpoint"
	for _, c := range []struct {
		options, query, plan string
		first, second        []int // after the numbers 3 and 4, and after 6
	}{
		{"", "select n from numbers", all, upTo(1, 4), []int{6}},
		{"", "select n from even", all, []int{2, 4}, []int{6}},
		{now, "select n from numbers", further, []int{3, 4}, []int{6}},
		{now, "select n from even", further, []int{4}, []int{6}},
		{now, "select n from numbers union all select -n from even", further, []int{-4, 3, 4}, []int{-6, 6}},
		{now + "changes = true,", "select n from total", further, []int{2, 4}, []int{4, 5}},
	} {
		t.Run(c.options+c.query, func(t *testing.T) {
			w, h := numbersJob(t), newWebhook(t)
			w.Text += countView + evenView
			putNumbers(w, 1, 2)
			w.Expect(untilIdle, 0)
			w.Text += strings.Replace(h.table(), "'http',", "'http', "+c.options, 1) + "insert into hook " + c.query
			w.Expect("plan --diff", 0, c.plan)
			putNumbers(w, 3, 4)
			w.Expect(untilIdle, 0, c.plan)
			h.want(t, c.first...)
			putNumbers(w, 6)
			w.Expect(untilIdle, 0)
			h.want(t, c.second...)
		})
	}
}

func TestAnInsertThatBeganNowSurvivesEdits(t *testing.T) {
	w, h := numbersJob(t), newWebhook(t)
	w.Text += countView
	putNumbers(w, 1)
	w.Expect(untilIdle, 0)
	w.Text += h.table() + "insert into hook select n from numbers;"
	w.Expect("plan --diff", 0, "add begin = 'now' to its table")
	w.Edit("'http',", "'http', begin = 'now',")
	for i, edit := range [][2]string{{"", ""}, {"select n from", "select n + 0 as n from"}, {countView, ""}, {" begin = 'now',", ""}} {
		w.Edit(edit[0], edit[1])
		putNumbers(w, i+2)
		w.Expect(untilIdle, 0)
		h.want(t, i+2)
	}
}

func TestAnInsertThatCannotBeginNowAdvisesAView(t *testing.T) {
	for query, refusal := range map[string]string{
		"select a.n from numbers a join numbers b on a.n = b.n + 1": "its join would lack the earlier rows",
		"select max(n) as n from total":                             "changes of rows that it has never seen",
		"select n from again":                                       `has yet to read the earlier rows of "again"`,
	} {
		t.Run(query, func(t *testing.T) {
			w, h := numbersJob(t), newWebhook(t)
			w.Text += countView + "create table again (n int) with (connector = 'file', url = 'DIR/in/*.csv', watch = '1s');"
			putNumbers(w, 1, 2)
			w.Expect(untilIdle, 0)
			job := w.Text + strings.Replace(h.table(), "'http',", "'http', begin = 'now', changes = true,", 1)
			w.Text = job + "insert into hook " + query
			w.Expect(untilIdle, 2, refusal, "view")

			w.Text = job + "create materialized view v as " + query + ";"
			w.Expect(untilIdle, 0)
			w.Text += "insert into hook select n from v where n > 2 or n = 1"
			putNumbers(w, 3)
			w.Expect(untilIdle, 0)
			h.want(t, 3)
		})
	}
}

// The advice for a stream that is joined with a captured table works, also for an INSERT that
// begins now.
func TestInsertsOverCapturedTables(t *testing.T) {
	tier.Integration(t)
	w, h := numbersJob(t), newWebhook(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table prices (id int primary key, cents int); insert into prices values (1, 10), (2, 20), (3, 30)")
	w.Text += fmt.Sprintf("create table prices with (connector = 'postgres', url = '%s', table = 'prices', create = true);", db.URL)
	const query = " select p.cents as n from numbers join prices p on p.id = numbers.n;"
	w.Text += h.table() + "insert into hook" + query
	putNumbers(w, 1)
	const lookup = "prices FOR SYSTEM_TIME AS OF proctime()"
	w.Expect(untilIdle, 2, "can only append them: to join each row once", "JOIN "+lookup)
	w.Edit("join prices", "join "+lookup)
	w.Expect(untilIdle, 0)
	h.want(t, 10)

	joined, changes := newWebhook(t), newWebhook(t)
	w.Text += fmt.Sprintf(`create table joined with (connector = 'http', url = '%s', begin = 'now');
		create table changes with (connector = 'http', url = '%s', begin = 'now', changes = true);
		insert into changes select cents as n from prices;
		insert into joined`, joined.url, changes.url) + strings.Replace(query, "prices", lookup, 1)
	db.Exec("update prices set cents = 31 where id = 3")
	putNumbers(w, 2)
	w.Expect(untilIdle, 0)
	joined.want(t, 20)
	changes.want(t, 30, 31)
}
