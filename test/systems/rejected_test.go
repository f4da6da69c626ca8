package systems

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const untilIdle = "run --until-idle"

// webhook receives rows with a number n.
type webhook struct {
	url string

	mu      sync.Mutex
	rejects func(isArray bool, n int) bool // may be nil
	got     []int
}

func newWebhook(t *testing.T) *webhook {
	h := &webhook{}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	h.url = server.URL
	return h
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	isArray := strings.HasPrefix(string(body), "[")
	if !isArray {
		body = fmt.Appendf(nil, "[%s]", body)
	}
	var rows []struct{ N int }
	if err := json.Unmarshal(body, &rows); err != nil {
		http.Error(w, err.Error(), http.StatusNotFound) // stops the job
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, row := range rows {
		if h.rejects != nil && h.rejects(isArray, row.N) {
			http.Error(w, "no, thanks", http.StatusBadRequest)
			return
		}
	}
	for _, row := range rows {
		h.got = append(h.got, row.N)
	}
}

func (h *webhook) reject(f func(isArray bool, n int) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rejects = f
}

// want checks the rows that have arrived since the last call, in any order.
func (h *webhook) want(t *testing.T, numbers ...int) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	slices.Sort(h.got)
	if !slices.Equal(h.got, numbers) {
		t.Fatalf("the webhook got %v, want %v", h.got, numbers)
	}
	h.got = nil
}

func upTo(from, to int) (numbers []int) {
	for n := from; n <= to; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// putNumbers adds a file to the table of numbersJob.
func putNumbers(w *runtest.Workspace, numbers ...int) {
	text := "n\n"
	for _, n := range numbers {
		text += fmt.Sprintln(n)
	}
	w.Put(fmt.Sprintf("in/%d.csv", numbers[0]), text)
}

// numbersJob returns a job with a watched table of numbers, and the default limit on bad records.
func numbersJob(t *testing.T) *runtest.Workspace {
	w := newWorkspace(t, "", nil)
	w.Text = "create table numbers (n int) with (connector = 'file', url = 'DIR/in', watch = '1s');\n"
	w.MaxBad = "10%"
	return w
}

func (h *webhook) table() string {
	return fmt.Sprintf("create table hook with (connector = 'http', url = '%s');\n", h.url)
}

func TestAWebhookThatRejectsEverythingStopsTheJob(t *testing.T) {
	for _, rows := range []int{1, 300, 1200} {
		t.Run(fmt.Sprint(rows), func(t *testing.T) {
			w, h := numbersJob(t), newWebhook(t)
			w.Text += h.table() + "insert into hook select n from numbers;"
			h.reject(func(isArray bool, _ int) bool { return isArray })
			putNumbers(w, upTo(1, rows)...)
			w.Expect(untilIdle, 2, `"hook" accepts no rows`, "400 Bad Request", "no, thanks", "set rows = 1")
			w.Edit("'http',", "'http', rows = 1,")
			w.Expect(untilIdle, 0)
			h.want(t, upTo(1, rows)...)
			w.Expect("dead-letters ls", 0, "There are no dead letters")
		})
	}
}

func TestRejectedRowsAreSentAgain(t *testing.T) {
	for name, query := range map[string]string{
		"from a source lane": "select n from numbers",
		"after a shuffle":    "select distinct n from numbers",
	} {
		t.Run(name, func(t *testing.T) {
			w, h := numbersJob(t), newWebhook(t)
			w.Text += h.table() + "insert into hook " + query
			w.Edit("'http',", "'http', changes = true,")
			h.reject(func(_ bool, n int) bool { return n < 0 })

			// The first row ever is indistinguishable from a misconfiguration.
			putNumbers(w, -1)
			w.Expect(untilIdle, 2, "rejected 1 row", "--max-bad 100%")
			w.MaxBad = "100%"
			w.Expect(untilIdle, 0)
			w.MaxBad = "10%"

			// Beside or after an accepted row, a bad one is only a dead letter.
			putNumbers(w, 1, -2)
			w.Expect(untilIdle+" --lanes 4", 0)
			putNumbers(w, -3)
			w.Expect(untilIdle, 0)
			h.want(t, 1)
			w.Expect("dead-letters replay", 0, "3 dead letters that failed again")

			h.reject(func(bool, int) bool { return true })
			putNumbers(w, upTo(10, 99)...)
			w.Expect(untilIdle, 2, "accepts no rows", "dead-letters replay as well")
			h.reject(nil)
			w.Expect(untilIdle, 0)
			h.want(t, upTo(10, 99)...)
			w.Expect("dead-letters replay", 0, "Replayed 3 records")
			w.Expect("dead-letters replay", 0, "Replayed 0 records")
			h.want(t, -3, -2, -1)
			w.Expect("dead-letters ls", 0, "There are no dead letters")
		})
	}
}

func TestAnIcebergTableThatRejectsEverythingStopsTheJob(t *testing.T) {
	w := numbersJob(t)
	lake := fmt.Sprintf("create table lake with (connector = 'iceberg', url = '%s/lake');", w.Dir)
	if _, err := askOnce(t, nil, lake+"insert into lake select 1::numeric(2, 1) as n"); err != nil {
		t.Fatal(err)
	}
	w.Text += lake + "insert into lake select n::numeric * 1e40 as n from numbers"
	putNumbers(w, 100, 200)
	w.Expect(untilIdle+" --existing-output=adopt", 2, `"lake" accepts no rows`, "rejected 2 rows")
	w.Expect("dead-letters ls", 0, "There are no dead letters")
	w.MaxBad = "100%"
	w.Expect(untilIdle, 0)
	if got := w.Expect("dead-letters ls", 0); strings.Count(got, " yes ") != 2 {
		t.Errorf("want two dead letters that can be replayed, got:\n%s", got)
	}
}

func TestRowsThatPostgresRejects(t *testing.T) {
	tier.Integration(t)
	server := servertest.StartPostgres(t)
	for name, key := range map[string]string{"append-only": "", "keyed": "primary key"} {
		t.Run(name, func(t *testing.T) {
			w, db := numbersJob(t), server.Database(t)
			db.Exec("create table t (n int " + key + " constraint limited check (n > 100))")
			w.Text += fmt.Sprintf(`create table t (n int %s) with (connector = 'postgres', url = '%s', table = 't', create = true);
				insert into t select n from numbers`, key, db.URL)
			want := func(rows ...string) {
				t.Helper()
				if got := db.Rows("select n from t order by n"); !slices.Equal(got, rows) {
					t.Fatalf("the table has %v, want %v", got, rows)
				}
			}
			putNumbers(w, 1, 2)
			w.Expect(untilIdle, 2, `"t" accepts no rows`, `check constraint "limited"`)
			db.Exec("alter table t drop constraint limited, add constraint limited check (n < 4)")
			putNumbers(w, 3, 4)
			w.Expect(untilIdle, 0)
			want("1", "2", "3")
			db.Exec("alter table t drop constraint limited")
			if key == "" {
				w.Expect("dead-letters replay", 0, "Replayed 1 record")
				w.Expect("dead-letters replay", 0, "Replayed 0 records")
			} else {
				w.Expect("dead-letters replay", 0, "could overwrite a newer row", "--fresh")
				want("1", "2", "3")
				w.Expect(untilIdle+" --fresh --yes", 0)
			}
			want("1", "2", "3", "4")
		})
	}
}

func TestViewsContinueBesideAWebhookThatRejectsEverything(t *testing.T) {
	const insert = "insert into hook select n from numbers;"
	for _, remedy := range []string{"repair", "skip", "remove"} {
		t.Run(remedy, func(t *testing.T) {
			w, h := numbersJob(t), newWebhook(t)
			w.Text += h.table() + insert + "create materialized view v as select count(*) as n from numbers"
			h.reject(func(bool, int) bool { return true })
			for n := 1; n <= 2; n++ {
				putNumbers(w, n)
				w.Expect(untilIdle, 2, `The sink "hook" cannot publish`, "accepts no rows", "no, thanks")
				if got, err := askOnce(t, w.Store(), "table j.v"); got != fmt.Sprint("n ", n) || err != nil {
					t.Fatalf("the view has %q (%v), want %d rows", got, err, n)
				}
			}
			switch remedy {
			case "skip":
				w.MaxBad = "100%"
				w.Expect(untilIdle, 0)
				h.reject(nil)
				w.Expect("dead-letters replay", 0, "Replayed 2 records")
			case "remove":
				w.Edit(h.table()+insert, "/* removed */")
				w.Expect(untilIdle, 0)
				return
			default:
				h.reject(nil)
				w.Expect(untilIdle, 0)
			}
			h.want(t, 1, 2)
		})
	}
}
