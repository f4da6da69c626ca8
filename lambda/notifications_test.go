package lambda_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/lambda"
)

func watched(p params) *sabot.Job {
	job := sabot.NewJob("watched")
	job.Source("in", file.Source{URL: p.Input, Watch: time.Hour, Like: struct{ Name string }{}}).
		Sink("out", file.Sink{URL: p.Output, Format: file.JSONL})
	return job
}

// watchedFolder is a function whose input and state are on an S3 server that counts requests.
type watchedFolder struct {
	*function
	t              *testing.T
	objects        *s3mem.Backend
	lists, commits atomic.Int64
	fences         atomic.Int64 // how many commits another process will get ahead of
}

func startWatchedFolder(t *testing.T) *watchedFolder {
	w := &watchedFolder{t: t, objects: s3mem.New()}
	w.must(errors.Join(w.objects.CreateBucket("data"), w.objects.CreateBucket("state")))
	store := gofakes3.New(w.objects).Server()
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.Trim(r.URL.Path, "/") == "data" {
			w.lists.Add(1)
		} else if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/CURRENT") {
			w.commits.Add(1)
			if w.fences.Add(-1) >= 0 {
				w.takeOver()
			}
		}
		store.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)
	w.function = startFunction(t, "AWS_LAMBDA_FUNCTION_NAME=watched", "AWS_ENDPOINT_URL="+server.URL,
		"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b", "SABOT_BUCKET=s3://state", "SABOT_INPUT=s3://data/in/",
		"SABOT_RELIST=1h")
	return w
}

func (w *watchedFolder) must(err error) {
	if err != nil {
		w.t.Error(err)
	}
}

func (w *watchedFolder) write(bucket, key, body string) {
	headers := map[string]string{"Last-Modified": time.Now().UTC().Format(http.TimeFormat)}
	_, err := w.objects.PutObject(bucket, key, headers, strings.NewReader(body), int64(len(body)), nil)
	w.must(err)
}

func (w *watchedFolder) takeOver() {
	o, err := w.objects.GetObject("state", "watched/CURRENT", nil)
	w.must(err)
	body, err := io.ReadAll(o.Contents)
	w.must(err)
	manifest, err := checkpoint.DecodeManifest(body)
	w.must(err)
	manifest.Term, manifest.Nonce = manifest.Term+2, fmt.Sprint("other", manifest.Term)
	body, err = checkpoint.EncodeManifest(manifest)
	w.must(err)
	w.write("state", "watched/CURRENT", string(body))
}

func changed(key string) string {
	return `{"Records": [{"s3": {"bucket": {"name": "data"}, "object": {"key": "` + url.QueryEscape(key) + `"}}}]}`
}

// create writes a file with one row, and returns its notification.
func (w *watchedFolder) create(key string) string {
	w.write("data", key, fmt.Sprintf("{\"name\": %q}\n", key))
	return changed(key)
}

func (w *watchedFolder) remove(key string) string {
	_, err := w.objects.DeleteObject("data", key)
	w.must(err)
	return changed(key)
}

// expect invokes the function, and checks the job's total rows and the invocation's LIST requests.
func (w *watchedFolder) expect(event string, rows, lists int64) {
	w.t.Helper()
	w.lists.Store(0)
	got, _ := w.invoke(event, 2*time.Minute)
	var r lambda.Reply
	if json.Unmarshal([]byte(got.reply), &r) != nil || r.Rows != rows || w.lists.Load() != lists ||
		strings.Contains(got.reply, "batchItemFailures") {
		w.t.Fatalf("%+v after %d lists, want %d rows and %d lists", got, w.lists.Load(), rows, lists)
	}
}

func TestNotifications(t *testing.T) {
	w := startWatchedFolder(t)
	first := w.create("in/1.jsonl")
	w.expect(tick, 1, 1)
	w.expect(tick, 1, 1) // records the time of the listing
	w.restart(t)
	delayed, commits := w.create("in/2.jsonl"), w.commits.Load()
	w.expect(tick, 1, 0)
	w.expect(sqs("a", w.create("out/a.jsonl"), "b", w.create("in/_tmp/a.jsonl"), "c", w.create("in/_SUCCESS")), 1, 0)
	if w.commits.Load() != commits {
		t.Error("an idle invocation has committed")
	}
	w.expect(w.create("in/dt=3/a +é.jsonl"), 3, 1) // does not overtake the delayed file
	w.expect(sqs("a", delayed, "b", first, "c", first, "d", changed("in/never.jsonl")), 3, 1)
	w.expect(sqs("a", w.remove("in/1.jsonl"), "b", first), 3, 1)
	w.create("in/lost.jsonl")
	w.restart(t, "SABOT_RELIST=1us")
	w.expect(tick, 4, 1)
	if out := strings.Join(w.files(t, "out/*.jsonl"), ""); strings.Count(out, "\n") != 4 {
		t.Errorf("the output is %s, want 4 rows", out)
	}
}

func TestNotificationsWhileBusy(t *testing.T) {
	tier.Integration(t)
	w := startWatchedFolder(t)
	w.expect(w.create("in/1.jsonl"), 1, 1)
	w.expect(tick, 1, 1)
	w.fences.Store(1)
	w.expect(w.create("in/2.jsonl"), 2, 2)
	w.fences.Store(1000)
	event := w.create("in/3.jsonl")
	got, _ := w.invoke(sqs("a", `{"Event": "s3:TestEvent"}`, "b", event), 5*time.Second)
	if !strings.Contains(got.reply, `"batchItemFailures":[{"itemIdentifier":"b"}]`) {
		t.Errorf("%+v, want message b to fail", got)
	}
	if got, _ = w.invoke(event, 5*time.Second); !strings.Contains(fmt.Sprint(got.failed), "sent again") {
		t.Errorf("%+v, want an error", got)
	}
	w.fences.Store(0)
	w.expect(tick, 3, 1) // does not wait for the redelivery
	w.expect(event, 3, 1)
}

func TestNotificationsInLargeFolder(t *testing.T) {
	tier.Full(t)
	const files, rows, pages = 6400, 400, 7
	w := startWatchedFolder(t)
	name := func(i int) string { return fmt.Sprintf("in/%05d.jsonl", i) }
	for i := range files {
		if i%(files/rows) == 0 {
			w.create(name(2 * i))
		} else { // an empty file is archived like any other, but costs the test less
			w.write("data", name(2*i), "")
		}
	}
	w.expect(tick, rows, pages)
	w.expect(tick, rows, pages)
	w.expect(tick, rows, 0)
	for i := 0; i < 2*files; i += 1024 { // includes the first key of each block of the archive
		w.expect(changed(name(i)), rows, 1)
	}
	w.create(name(20_000))
	w.expect(w.create(name(20_001)), rows+2, 1)
	w.expect(sqs("a", w.create(name(9001)), "b", w.create(name(10_001)), "c", w.create(name(1))), rows+5, 3)

	// Renames: of a recent file with one notification, and of an archived file with both.
	w.remove(name(1))
	w.write("data", name(20_002), `{"name": "in/00001.jsonl"}`+"\n")
	w.expect(changed(name(20_002)), rows+5, 3)
	w.write("data", name(20_003), `{"name": "in/00032.jsonl"}`+"\n")
	w.expect(sqs("a", changed(name(20_003)), "b", w.remove(name(32))), rows+5, 2)

	w.create(name(5001))
	w.restart(t, "SABOT_RELIST=1us")
	w.expect(tick, rows+6, pages)
}
