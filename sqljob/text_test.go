package sqljob

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestStoredTextHasNoCredentials(t *testing.T) {
	// Each «part» must become [redacted], and all else must stay.
	for _, script := range []string{
		"-- Orders.\n\nCREATE TABLE t WITH (connector = 'kafka', sasl.password = '«it''s»', password_file = 'f') ;;\n" +
			"/* A view. */ create view v as select * from t where token = 'a' and u like '%sig=1%'; -- The end.\n",
		"create table t with (url = 'postgres://ann:«p@ss»@db/shop?sslmode=require', table = '${T}')",
		"create table t with (url = 'host=db password = «x» user=ann', a = 'password=''«x y»''')",
		"create table t with (url = 'postgres://ann:${PW}@db/shop', sasl.password = '${PW}', b = 'token=${PW}')",
		"create table t with (sasl.password = '«pre${PW}»', urls = array['a', 'http://u:«p»@h'], create)",
		"create table t with (connector = 'http', url = 'https://hooks.example/«T0/B0»', headers.key = '«k»')",
		"create table t with (http.url = 'https://h/${PATH}', http.headers.authorization = 'Bearer ${T}')",
		"create table t with (connector = 'file', url = 'https://h/a/b.csv?sig=«abc»&v=1')",
		"create materialized view v as select * from 'https://u:«p»@h/a.csv' as f",
		"set dead_letters.connector = 'http'; SET dead_letters.url TO 'https://h/«a»'",
		"set params.db_password = '«x»'; set params.topic = 'orders'; set params.db = 'postgres://u:«p»@h'",
		"set params.P = '«x»'; set params.hook = '«https://h/a»'; " +
			"create table t with (url = 'postgres://u:${p}@h'); create table o with (connector = 'http', url = '${hook}')",
		"create table t with (\n  -- sasl.password = '«old»', url = 'postgres://u:«p»@h'\n  topic = 'a')",
		`create table t with (a = 'host=h password=«;a&b"c''d\ e» user=u', b = 'password=''«a\'' b»'' user=u')`,
		"create table t with (a = 'user=u password=«a b»', b = 'password=«''a b=c»', c = 'password=${P} user=u')",
		`create table t with (a = 'mysql://u@x:«a" /b»@h/d', b = 'postgres://h?pass%77ord=«a;''b»&user=u')`,
		"create table t with (\n  -- It's url = 'password=«;a» user=u', or password=«;b» /* token=«;c»*/\n  topic = 'a')",
	} {
		want := script
		for strings.Contains(want, "«") {
			want = want[:strings.Index(want, "«")] + "[redacted]" + want[strings.Index(want, "»")+len("»"):]
		}
		p := plan.Plan{Script: storedText(strings.NewReplacer("«", "", "»", "").Replace(script))}
		if got := p.Script.Text(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// Whatever the parser of a connector takes as a password is missing from the stored text.
func TestStoredTextAgreesWithParsers(t *testing.T) {
	parsers := []func(string) string{
		func(text string) string {
			if c, err := pgconn.ParseConfig(text); err == nil {
				return c.Password
			}
			return ""
		},
		func(text string) (password string) { // as for MySQL, HTTP, schema registries and catalogs
			if u, err := url.Parse(text); err == nil {
				password, _ = u.User.Password()
			}
			return password
		},
	}
	forms := []string{"host=h password=%s user=u", "password = '%s'", "user='password=' password=%s",
		"postgres://u:%s@h/d", "postgres://h:1/d?user=u&password=%s&port=2", "mysql://u@x:%s@h/d"}
	pieces := append(strings.Split(`;&"'\ =@/?#:,`, ""), "%20", `\'`, `\ `, "\n", "")
	parts, found := regexp.MustCompile("ONE|TWO"), 0
	for _, form := range forms {
		for _, a := range pieces {
			for _, b := range pieces {
				text := fmt.Sprintf(form, a+"ONE"+b+"TWO")
				stored := storedText("create table t with (url = '" + strings.ReplaceAll(text, "'", "''") + "')")[0].Text
				for _, parse := range parsers {
					for _, part := range parts.FindAllString(parse(text), -1) {
						found++
						if strings.Contains(stored, part) {
							t.Errorf("%q is stored as %s", text, stored)
						}
					}
				}
			}
		}
	}
	if found < 1000 {
		t.Errorf("the parsers have found only %d parts of passwords", found)
	}
}

func TestStoredTextOfAView(t *testing.T) {
	p := plan.Plan{Script: storedText(`set job = 'j';
		create materialized view "V" as (select '${X}' /* why */ from 'ftp://u:p@h/a' f); create view w as select 1`)}
	const want = `(select '${X}' /* why */ from 'ftp://u:[redacted]@h/a' f)`
	if len(p.Script) != 3 || p.Script.QueryOf("V") != want || p.Script.QueryOf("w") != "" {
		t.Errorf("got %+v, want three statements, and the query %s", p.Script, want)
	}
}
