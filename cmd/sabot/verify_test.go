package main

import (
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/web"
)

// The results of sabot verify, and of the job's own verification, appear in the status and on the
// page.
func TestVerify(t *testing.T) {
	server := servertest.StartPostgres(t)
	from, to := server.Database(t), server.Database(t)
	t.Cleanup(from.DropSlots)
	from.Exec("create table orders (id int primary key, status text)",
		"insert into orders values (1, 'new'), (2, 'new')")
	words := strings.Fields
	t.Chdir(t.TempDir())
	write := func(options string) {
		script := fmt.Sprintf(`create mirror shop from (connector = 'postgres', url = '%s', create = true)
			to (connector = 'postgres', url = '%s', table = '{schema}.{table}') with (%s)`, from.URL, to.URL, options)
		if err := os.WriteFile("shop.sql", []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("verify_rate = 5")
	says(t, 2, words("run shop.sql --until-idle"), "no effect without verify_every")
	write("discover_every = '30s'")
	says(t, 2, words("verify shop"), "has never run")
	says(t, 0, words("run shop.sql --until-idle"))
	to.Exec("update orders set status = 'lost' where id = 2")
	says(t, 2, words("verify shop --table nothing"), "mirrors no table of this name")
	says(t, 2, words("verify shop --rate 1000"), "shop.public.orders: 1 row differs, unconfirmed",
		`changed (id = "2"): status is "new" at the source, "lost" at the destination`)

	write("verify_every = '1h', verify_only = true")
	says(t, 0, words("run shop.sql --until-idle"))
	says(t, 1, words("status shop.sql"), "never", "the last verification found 1 row that differs")
	if out := says(t, 2, words("verify shop --repair --show 0"), "The repair is requested"); strings.Contains(out,
		"lost") {
		t.Errorf("the output has a value:\n%s", out)
	}
	says(t, 0, words("repair shop"), `reading 1 row of "shop.public.orders" again`)
	says(t, 0, words("run shop.sql --until-idle"))
	says(t, 0, words("verify shop.sql"), "shop.public.orders: equal, 2 rows", "1 table: 1 equal.")
	says(t, 1, words("status shop.sql --json"), `"equal_at"`)
	says(t, 0, words("fsck shop"))

	bucket, err := openBucket(t.Context(), ".sabot")
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	page := httptest.NewServer(web.New(web.Options{Bucket: bucket, Clock: clock.Real()}))
	defer page.Close()
	reply, err := page.Client().Get(page.URL + "/v1/jobs/shop/mirrors")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if body, err := io.ReadAll(reply.Body); !strings.Contains(string(body), `"equal_at"`) {
		t.Errorf("the page gets %s, %v", body, err)
	}

	write("exclude = array['public.orders.status']")
	says(t, 2, words("verify shop"), "start the edited job first")
}
