package http_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	sabothttp "github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/run"
)

// receiver is an idempotent server for the numbers 1 to 9.
type receiver struct {
	*httptest.Server
	dir string

	mu      sync.Mutex
	keys    map[string]bool
	numbers []int
}

func newReceiver(t *testing.T, status func(numbers []int) int) *receiver {
	r := &receiver{dir: t.TempDir(), keys: map[string]bool{}}
	if err := os.WriteFile(r.dir+"/in.csv", []byte("n\n1\n2\n3\n4\n5\n6\n7\n8\n9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	for _, code := range []int{301, 302, 303, 307, 308} {
		mux.Handle(fmt.Sprint("/", code), http.RedirectHandler("/", code))
	}
	mux.Handle("/loop", http.RedirectHandler("/loop", http.StatusTemporaryRedirect))
	mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		var rows []struct{ N int }
		if err := json.NewDecoder(req.Body).Decode(&rows); err != nil {
			t.Errorf("%s request: %v", req.Method, err)
		}
		var numbers []int
		for _, row := range rows {
			numbers = append(numbers, row.N)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		code := status(numbers)
		if key := req.Header.Get("Idempotency-Key"); code == 200 && !r.keys[key] {
			r.keys[key], r.numbers = true, append(r.numbers, numbers...)
		}
		w.WriteHeader(code)
	})
	r.Server = httptest.NewServer(mux)
	t.Cleanup(r.Close)
	return r
}

// run starts or resumes a job that sends the numbers, and returns the numbers received so far.
func (r *receiver) run(t *testing.T, url string) (string, run.Result, error) {
	job := sabot.NewJob("j")
	job.Source("in", file.Source{URL: r.dir + "/in.csv"}).Sink("out", sabothttp.Sink{URL: url, Rows: 5})
	result, err := run.Run(t.Context(), job, run.Options{Bucket: r.dir + "/state"})
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprint(r.numbers), result, err
}

func TestRedirectsLoseNoRows(t *testing.T) {
	for path, followed := range map[string]bool{
		"/301": false, "/302": false, "/303": false, "/307": true, "/308": true, "/loop": false, "other server": false,
	} {
		t.Run(path, func(t *testing.T) {
			r := newReceiver(t, func([]int) int { return 200 })
			url := r.URL + path
			if path == "other server" {
				moved := httptest.NewServer(http.RedirectHandler(r.URL, http.StatusPermanentRedirect))
				defer moved.Close()
				url = moved.URL
			}
			got, _, err := r.run(t, url)
			if !followed {
				if got != "[]" || err == nil || !strings.Contains(err.Error(), "configure the final URL") {
					t.Fatalf("received %s with the error %v, want nothing and advice", got, err)
				}
				got, _, err = r.run(t, r.URL)
			}
			if got != "[1 2 3 4 5 6 7 8 9]" || err != nil {
				t.Errorf("received %s with the error %v", got, err)
			}
		})
	}
}

func TestRejectedRowsBecomeDeadLetters(t *testing.T) {
	requests := 0
	r := newReceiver(t, func(numbers []int) int {
		switch requests++; {
		case requests == 5: // a retry in the middle of the search
			return 503
		case requests == 13: // and a restart
			return 401
		case len(numbers) > 3:
			return 413
		case slices.Contains(numbers, 2):
			return 400
		case slices.Contains(numbers, 9):
			return 422
		}
		return 200
	})
	if _, _, err := r.run(t, r.URL); err == nil {
		t.Fatal("status 401 did not stop the job")
	}
	got, result, err := r.run(t, r.URL)
	if got != "[1 3 4 5 6 7 8]" || result.Dead != 2 || err != nil {
		t.Fatalf("received %s with %d dead letters and the error %v", got, result.Dead, err)
	}
	paths, err := filepath.Glob(r.dir + "/state/j/dead/*/*")
	if len(paths) != 2 {
		t.Fatalf("dead letters: %v, %v", paths, err)
	}
	for i, want := range []string{`{"n":2}`, `{"n":9}`} {
		if letter, err := os.ReadFile(paths[i]); !strings.Contains(string(letter), want) {
			t.Errorf("dead letter %s, %v, want %s", letter, err, want)
		}
	}
}
