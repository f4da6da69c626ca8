package http_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	sabothttp "github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

type order struct {
	Shop  string
	Cents int64
}

const bufferBytes = 64 << 10

// inbox is a source with its reader in a test.
type inbox struct {
	t       *testing.T
	source  sabothttp.Source
	reader  connectors.Reader
	schema  *arrow.Schema
	all     *arrow.Schema // as described; may be nil
	pace    connectors.Pace
	at      connectors.Position
	unknown map[string]int64       // of the last chunk
	bad     []connectors.BadRecord // likewise
}

func open(t *testing.T, s sabothttp.Source) *inbox {
	t.Helper()
	s.Listen = freeport.Must(t)
	i := &inbox{t: t, source: s}
	var err error
	if i.schema, _, err = s.Describe(t.Context(), connectors.DescribeRequest{}); err != nil {
		t.Fatal(err)
	}
	i.start()
	t.Cleanup(i.close)
	return i
}

func (i *inbox) start() {
	i.t.Helper()
	var err error
	req := connectors.OpenRequest{Schema: i.schema, Split: connectors.Split{ID: "inbox"}, Position: i.at,
		MaxRows: 10, Pace: i.pace, BufferBytes: bufferBytes, Columns: []string{"shop", "cents"}, Described: i.all}
	if i.reader, err = i.source.Open(i.t.Context(), req); err != nil {
		i.t.Fatal(err)
	}
}

func (i *inbox) close() {
	if err := i.reader.Close(); err != nil {
		i.t.Error(err)
	}
}

// read returns the next n rows.
func (i *inbox) read(n int) (rows []string) {
	i.t.Helper()
	for len(rows) < n {
		var c connectors.Chunk
		tier.Wait(i.t, fmt.Sprintf("row %d of %d", len(rows)+1, n), func() bool {
			var err error
			if c, err = i.reader.Read(i.t.Context()); err != nil {
				i.t.Fatal(err)
			}
			return c.Rows != nil
		})
		if c.Rows.NumRows() > 10 {
			i.t.Errorf("a chunk has %d rows, want at most 10", c.Rows.NumRows())
		}
		for r := range int(c.Rows.NumRows()) {
			rows = append(rows, c.Rows.Column(0).ValueStr(r)+" "+c.Rows.Column(1).ValueStr(r)+" "+c.Rows.Column(2).ValueStr(r))
		}
		c.Rows.Release()
		i.at, i.unknown, i.bad = c.After, c.Unknown, c.Bad
	}
	return rows
}

func (i *inbox) commit() { i.reader.(connectors.CommitListener).Committed(i.at) }

// post sends a request and returns its status, once there is an answer.
func (i *inbox) post(body string, headers ...string) <-chan string {
	out := make(chan string, 1)
	r, err := http.NewRequest(http.MethodPost, "http://"+i.source.Listen+"/", strings.NewReader(body))
	if err != nil {
		i.t.Fatal(err)
	}
	for n := 0; n < len(headers); n += 2 {
		r.Header.Set(headers[n], headers[n+1])
	}
	go func() {
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			out <- err.Error()
			return
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body) // a part of it will do
		out <- fmt.Sprint(answer.StatusCode, " ", string(text))
	}()
	return out
}

func (i *inbox) want(answer <-chan string, status string) {
	i.t.Helper()
	select {
	case got := <-answer:
		if !strings.HasPrefix(got, status) {
			i.t.Errorf("answer %q, want %s", got, status)
		}
	case <-time.After(tier.Timeout):
		i.t.Errorf("no answer, want %s", status)
	}
}

// A request is committed as a whole, so the pace neither splits nor refuses it.
func TestPaceEndsChunksBetweenRequests(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	i.close()
	i.pace = func() int { return 2 }
	i.start()
	var answers []<-chan string
	for range 3 {
		answers = append(answers, i.post(strings.Repeat(`{"shop":"a","cents":1}`+"\n", 3)))
	}
	tier.Wait(t, "all requests", func() bool { return i.reader.(connectors.Lagger).Lag().Rows == 9 })
	for range answers {
		if got := i.read(1); len(got) != 3 {
			t.Fatalf("a chunk has %d rows, want the 3 of one request", len(got))
		}
	}
	i.commit()
	for _, answer := range answers {
		i.want(answer, "20")
	}
}

func TestDeclaredMetadataIsFilled(t *testing.T) {
	type withMetadata struct {
		Received time.Time `json:"_received"`
		ID       string    `json:"_id"`
		Shop     string
	}
	i := open(t, sabothttp.Source{Like: withMetadata{}})
	answer := i.post(`{"shop":"a"}`, "Idempotency-Key", "k1")
	if got := i.read(1)[0]; !strings.HasPrefix(got, "a k1 20") {
		t.Errorf("the row is %q, want the shop, the id and the time of arrival", got)
	}
	i.commit()
	i.want(answer, "204")
}

func TestAnsweredOnceCommitted(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	first := i.post(`{"shop":"a","cents":1}`, "Idempotency-Key", "k1")
	if got := i.read(1); got[0] != "a 1 k1" {
		t.Errorf("row %q", got)
	}
	select {
	case got := <-first:
		t.Errorf("answer %q before the commit", got)
	case <-time.After(50 * time.Millisecond):
	}
	again := i.post(`{"shop":"a","cents":1}`, "Idempotency-Key", "k1") // the client has timed out
	select {
	case got := <-again:
		t.Fatalf("answer %q to the retry before the commit", got)
	case <-time.After(50 * time.Millisecond):
	}
	i.commit()
	i.want(first, "204")
	i.want(again, "204")

	several := i.post(`[{"shop":"b","cents":2},{"shop":"c","cents":3}] {"shop":"d","cents":4}`)
	if got := i.read(3); got[2] != "d 4 (null)" {
		t.Errorf("rows %q", got)
	}
	i.close() // before the commit
	i.want(several, "503")
	i.start()
	i.want(i.post(`{"shop":"a","cents":1}`, "Idempotency-Key", "k1"), "204")

	// Requests whose rows do not fit into one chunk.
	var answers []<-chan string
	for range 20 {
		answers = append(answers, i.post(`[{"shop":"x","cents":1},{"shop":"x","cents":1},{"shop":"x","cents":1}]`))
	}
	i.read(60)
	i.commit()
	for _, a := range answers {
		i.want(a, "204")
	}
}

func TestRefusals(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("0123456789abcdef\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	i := open(t, sabothttp.Source{Like: order{}, TokenFile: token, MaxBody: 500})
	auth := []string{"Authorization", "Bearer 0123456789abcdef"}
	i.want(i.post(`{}`), "401")
	i.want(i.post(`{"shop":"a","cents":"many"}`, auth...), `400 object 1: column "cents": "many" is not a valid bigint`)
	i.want(i.post(`[{"shop":"a","cents":1},7]`, auth...), "400 object 2: it is not a JSON object")
	i.want(i.post(`{"shop":`, auth...), "400 object 1: it is not valid JSON")
	i.want(i.post(``, auth...), "400 the body is empty")
	i.want(i.post(strings.Repeat(oneOrder, 11), auth...), "413 the body has more than 10 objects")
	i.want(i.post(strings.Repeat(" ", 501), auth...), "413 the body has more than 500 bytes")
	answer := i.post(`{"shop":"b","cents":2}`, auth...)
	if got := i.read(1); got[0] != "b 2 (null)" {
		t.Errorf("rows of refused requests remain: %q", got)
	}
	i.commit()
	i.want(answer, "204")
}

// Otherwise a new view of that column would take requests away from all other results.
func TestBadValueIsRefusedInAnUnreadColumn(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	i.close()
	i.all = i.schema
	i.schema = arrow.NewSchema(slices.Delete(i.all.Fields(), 1, 2), nil)
	i.start()
	i.want(i.post(`{"shop":"a","cents":"many"}`), `400 object 1: column "cents"`)
	answer := i.post(`{"shop":"b","cents":2}`)
	if got := i.read(1); !strings.HasPrefix(got[0], "b ") {
		t.Errorf("got the rows %q, want that of b", got)
	}
	i.commit()
	i.want(answer, "204")
}

func TestSink(t *testing.T) {
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{
		{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil), strings.NewReader(`[{"n":1},{"n":2},{"n":3}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Release()
	conntest.Sink(t, func(t *testing.T) conntest.Destination {
		var mu sync.Mutex
		got := map[string]string{}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				t.Error(err)
			}
			key := r.Header.Get("Idempotency-Key")
			if before, ok := got[key]; ok && before != string(body) {
				t.Errorf("key %s has body %s, then %s", key, before, body)
			}
			got[key] = string(body)
		}))
		t.Cleanup(server.Close)
		return conntest.Destination{
			Open: func() connectors.Sink { return sabothttp.Sink{URL: server.URL, Rows: 2} },
			Outputs: func() map[string]string {
				mu.Lock()
				defer mu.Unlock()
				out := map[string]string{}
				for _, key := range slices.Sorted(maps.Keys(got)) {
					out[key[:strings.LastIndexByte(key, '-')]] += got[key]
				}
				return out
			},
		}
	}, rec, map[string]connectors.Sink{
		"no URL":         sabothttp.Sink{},
		"a missing file": sabothttp.Sink{URL: "http://localhost", TokenFile: "/nowhere"},
	})
}

// A receiver that fails every third request still gets a large output, because a retry skips the
// requests that it has accepted.
func TestRetryContinuesAnOutput(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil)
	rows := strings.NewReader(`[{"n":1},{"n":2},{"n":3},{"n":4},{"n":5}]`)
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, rows)
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Release()
	var mu sync.Mutex
	requests, got := 0, ""
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requests++
		body, err := io.ReadAll(r.Body)
		if err != nil || requests%3 == 0 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		got += strings.TrimSpace(string(body))
	}))
	defer server.Close()
	progress, sink := 0, sabothttp.Sink{URL: server.URL, Rows: 1}
	for range 3 {
		out := connectors.NewOutput(connectors.OutputID{Number: 1}, rec)
		out.Progress = &progress
		err = sink.Publish(t.Context(), out)
	}
	mu.Lock()
	defer mu.Unlock()
	if want := `{"n":1}{"n":2}{"n":3}{"n":4}{"n":5}`; err != nil || got != want {
		t.Errorf("after three attempts, the receiver has %s (%v), want %s", got, err, want)
	}
}

// An answer decides whether a request is sent again. No error shows a secret.
func TestAnswers(t *testing.T) {
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{
		{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil), strings.NewReader(`[{"n":1}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Release()
	for status, permanent := range map[int]bool{200: false, 202: false, 400: true, 401: true, 404: true, 409: false, 429: false, 503: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		s := sabothttp.Sink{URL: server.URL + "/hooks/s3cret?key=s3cret"}
		err := s.Publish(t.Context(), connectors.NewOutput(connectors.OutputID{}, rec))
		if (err == nil) != (status < 300) || (sabot.KindOf(err) == sabot.Invalid) != permanent {
			t.Errorf("status %d: error %v of kind %s", status, err, sabot.KindOf(err))
		}
		server.Close()
		gone := s.Publish(t.Context(), connectors.NewOutput(connectors.OutputID{}, rec))
		if (err != nil && connectors.IsTransient(err) == permanent) || !connectors.IsTransient(gone) {
			t.Errorf("status %d: the errors %v and %v are not retried as they should be", status, err, gone)
		}
		if text := fmt.Sprintf("%v %v %v %+v %#v", err, gone, s, s, s); gone == nil || strings.Contains(text, "s3cret") {
			t.Errorf("%s", text)
		}
	}
}
