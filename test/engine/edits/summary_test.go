package edits

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/golden"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// nameDigest matches the part of an operator's name that depends on the folder of its input.
var nameDigest = regexp.MustCompile(`(\.|index-)[0-9a-f]{6}\b`)

// The golden file shows that plan, plan --diff and a start describe a job in SQL with the names of its script.
func TestPlanTranscriptOfSQL(t *testing.T) {
	dir := t.TempDir()
	for name, rows := range map[string]string{"o1.csv": "id,shop,cents\n1,1,500\n", "s1.csv": "id,city\n1,Oslo\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(rows), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	script := strings.ReplaceAll(`
		create table orders (id int, shop int, cents bigint) with (connector = 'file', url = 'DIR/o*.csv', watch = '1s');
		create table shops (id int, city text) with (connector = 'file', url = 'DIR/s*.csv', watch = '1s');
		create materialized view sold as select o.id, city, cents from orders o join shops s on s.id = shop;
		create materialized view totals as select city, sum(cents) as cents from sold group by city;
		create materialized view counted as select count(*) from orders;
		create index by_cents on sold (cents);
		create table large with (connector = 'file', url = 'DIR/large', format = 'csv');
		insert into large select id from orders where cents > 100;`, "DIR", dir)
	var transcript strings.Builder
	call := func(args ...string) {
		var out, errs bytes.Buffer
		code := run.Command(t.Context(), append(append([]string{"shop"}, args...), "--bucket", filepath.Join(dir, "bucket")),
			&out, &errs, func(struct{}) *sabot.Job { return sqljob.Parse("shop.sql", script, nil) })
		fmt.Fprintf(&transcript, "$ %s\n", strings.Join(args, " "))
		for line := range strings.Lines(out.String() + errs.String()) {
			if args[0] != "run" || strings.HasPrefix(line, "  ") { // the others count checkpoints
				line = nameDigest.ReplaceAllString(line, "${1}DIGEST")
				transcript.WriteString(checkpointNumber.ReplaceAllString(line, "checkpoint N"))
			}
		}
		fmt.Fprintf(&transcript, "[exit %d]\n\n", code)
	}
	call("plan")
	call("run", "--until-idle")
	call("plan", "--diff")
	call("plan", "--diff", "--operators")

	script = strings.NewReplacer("sum(cents) as cents", "max(cents) as cents", "cents > 100", "cents > 200",
		"counted as select count(*) from orders", "cities as select city from orders join shops s on s.id = shop").Replace(script)
	call("plan", "--diff")
	call("run", "--until-idle")

	if err := os.Remove(filepath.Join(dir, "s1.csv")); err != nil {
		t.Fatal(err)
	}
	script = strings.Replace(script, "cities as select city from orders join shops s on s.id = shop", "ids as select id from orders", 1)
	call("plan", "--diff")
	golden.Check(t, "testdata/plansql.golden", timestamp.ReplaceAllString(strings.ReplaceAll(transcript.String(), dir, "DIR"), "TIME"))
}
