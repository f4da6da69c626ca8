package file_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/parquet"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Files of every format can be read from a bucket as from a folder, and a sink can publish to one.
func TestBuckets(t *testing.T) {
	m := miniotest.Start(t)
	for _, e := range miniotest.Env() {
		k, v, _ := strings.Cut(e, "=")
		t.Setenv(k, v)
	}
	url := m.Bucket("files")
	b, err := bucketurl.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	root, query, _ := strings.Cut(url, "?")
	lines := "at,name,n\n" + strings.Repeat("2026-01-02T03:04:05Z,some text,7\n", 300_000) // more than one block
	if err := b.Put(t.Context(), "in/one.csv", []byte(lines)); err != nil {
		t.Fatal(err)
	}
	flights, err := os.ReadFile("../../testdata/flights.parquet")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"in/a.parquet", "in/b.parquet", "in/deep/c.parquet"} {
		if err := b.Put(t.Context(), key, flights); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Put(t.Context(), "wide.parquet", wide(t)); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]struct{ splits, rows int }{"wide.parquet": {1, 12_000},
		"in/one.csv": {1, 300_000}, "in/*.parquet": {2, 300_000}, "in/**/*.parquet": {3, 450_000}} {
		src := file.Source{URL: root + "/" + pattern + "?" + query}
		_, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range splits {
			if strings.Contains(string(s.ID), "endpoint") {
				t.Errorf("the id of split %s contains the URL's parameters", s.ID)
			}
		}
		rows, bad, err := readAll(t, src)
		if err != nil || len(splits) != want.splits || len(rows) != want.rows || len(bad) > 0 {
			t.Errorf("%s: %d files of %d rows and %d bad records, %v, want %d of %d", pattern, len(splits), len(rows),
				len(bad), err, want.splits, want.rows)
		}
	}
	watched := file.Source{URL: root + "/in/deep/?" + query, Watch: time.Second}
	known, err := discover(t, watched)
	if err != nil || len(known) != 1 {
		t.Fatalf("the folder in/deep/ has files %v, %v, want one", known, err)
	}
	if err := b.Put(t.Context(), "in/deep/dt=2/d.parquet", flights); err != nil {
		t.Fatal(err)
	}
	if now, err := discover(t, watched, known...); err != nil || len(now) != 2 ||
		now[0].Version != known[0].Version {
		t.Errorf("after another file arrived, the folder has %v, %v; want it beside the first", now, err)
	}
	byName := file.Source{URL: root + "/in/deep?" + query, Watch: time.Second, Order: file.ByName}
	last := known[len(known)-1]
	last.Ended = true // so the look begins here
	if now, err := discover(t, byName, last); err != nil || len(now) != 2 ||
		now[0].ID != last.ID || !strings.HasSuffix(string(now[1].ID), "in/deep/dt=2/d.parquet") {
		t.Errorf("after %s by name, the folder has %v, %v; want d.parquet", last.ID, now, err)
	}
	publish(t, file.Sink{URL: root + "/out?" + query, Format: file.JSONL})
	rows, _, err := readAll(t, file.Source{URL: root + "/out/*.jsonl?" + query})
	if err != nil || len(rows) != int(small(t).NumRows()) {
		t.Errorf("%d rows of the published output were read, %v, want %d", len(rows), err, small(t).NumRows())
	}
	filed := table(t, cols("n:int", "at:text"), row{1, "23:59 + a/b?c#d%41&ü"}, row{2, nil}, row{3, "23:59 + a/b?c#d%41&ü"})
	if err := (file.Sink{URL: root + "/filed?" + query, PartitionBy: []string{"at"}}).Publish(t.Context(),
		connectors.NewOutput(outputID(1), filed)); err != nil {
		t.Fatal(err)
	}
	back := file.Source{URL: root + "/filed/?" + query, Watch: time.Second, Partitions: cols("at:text")}
	if rows, _, err := readAll(t, back); err != nil || len(rows) != 3 || !slices.Contains(rows, "3|23:59 + a/b?c#d%41&ü") {
		t.Errorf("the watching source reads %q, %v from the folders of partitions, want the 3 rows", rows, err)
	}
	for _, missing := range []string{"in/none.csv", "out/*.csv"} {
		src := file.Source{URL: root + "/" + missing + "?" + query}
		if _, _, err := src.Describe(t.Context(), connectors.DescribeRequest{}); sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("%s: %v, want an Invalid error", missing, err)
		}
	}
}

// wide returns a Parquet file with three columns, each longer than a block.
func wide(t *testing.T) []byte {
	rng := rand.New(rand.NewPCG(8, 9))
	text := make([]byte, 500)
	var rows []row
	for range 12_000 {
		r := make(row, 3)
		for c := range r {
			for i := range text {
				text[i] = byte(' ' + rng.IntN(64))
			}
			r[c] = string(text)
		}
		rows = append(rows, r)
	}
	return parquetBytes(t, []parquet.WriterProperty{parquet.WithDictionaryDefault(false)},
		table(t, cols("a:text", "b:text", "c:text"), rows...))
}

// publish publishes the same output twice.
func publish(t *testing.T, s file.Sink) {
	t.Helper()
	rec := small(t)
	defer rec.Release()
	if _, err := s.Inspect(t.Context(), connectors.InspectRequest{Schema: rec.Schema()}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := s.Publish(t.Context(), connectors.NewOutput(connectors.OutputID{
			Job:    "job",
			Run:    "r1",
			Sink:   "s",
			Range:  "0",
			Number: 1,
		}, rec)); err != nil {
			t.Fatal(err)
		}
	}
}
