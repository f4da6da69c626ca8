package yamljob_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/run"
)

// A job may stop watching its folder: it then knows the files that it has read from the archive,
// and reads only new files. Its output never has a row twice.
func TestWatchIsRemoved(t *testing.T) {
	tier.Integration(t)
	input, want := map[string]string{}, []string{}
	add := func(i int) (name, text string) {
		want = append(want, fmt.Sprintf(`{"n":%d}`, i))
		return fmt.Sprintf("in/%04d.jsonl", i), fmt.Sprintf("{\"n\":%d}\n", i)
	}
	for i := range 700 { // more than gather before an archive is written
		name, text := add(i)
		input[name] = text
	}
	f := newFolder(t, input)
	text := "job: j\nsources: {in: {file: {url: DIR/in/*.jsonl, watch: 50ms}}}\nsinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}"
	watching := yamljob.Parse("job.yaml", []byte(strings.ReplaceAll(text, "DIR", f.path)), nil)
	for range 2 {
		if _, err := run.Run(t.Context(), watching, run.Options{Bucket: filepath.Join(f.path, "state"), UntilIdle: true}); err != nil {
			t.Fatal(err)
		}
	}
	unwatched := strings.Replace(text, ", watch: 50ms", "", 1)
	for i := range 2 {
		name, text := add(700 + i)
		if err := os.WriteFile(filepath.Join(f.path, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := f.check(unwatched, want...); !r.Finished || r.Before {
			t.Errorf("the job ended with %+v", r)
		}
	}
	if r := f.check(unwatched, want...); !r.Before {
		t.Errorf("without new files, the job ended with %+v", r)
	}
}

// Small files come in pairs, whose rows follow each other. None of them is late, whichever lane reads it first.
func TestFilesInPairs(t *testing.T) {
	tier.Integration(t)
	f := newFolder(t, map[string]string{"in/000.csv": "at,n\n2026-01-01T00:00:00Z,1\n"})
	text := "job: j\nsources: {in: {file: {url: DIR/in, watch: 20ms}, event_time: {column: at}}}\n" +
		"operators: {hours: {from: in, key_by: [n], window: {tumbling: 1h}, aggregate: {rows: count()}}}\n" +
		"sinks: {out: {from: hours, file: {url: DIR/out, format: jsonl}}}"
	job := yamljob.Parse("job.yaml", []byte(strings.ReplaceAll(text, "DIR", f.path)), nil)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	opt := run.Options{Bucket: filepath.Join(f.path, "state"), Lanes: 2, Checkpoint: 30 * time.Millisecond}
	go func() {
		_, err := run.Run(ctx, job, opt)
		ended <- err
	}()
	for i := 1; i < 31; i += 2 {
		for k := i; k < i+2; k++ {
			rows := fmt.Sprintf("at,n\n2026-01-%02dT%02d:00:00Z,1\n", 1+k/24, k%24)
			if err := os.WriteFile(filepath.Join(f.path, fmt.Sprintf("in/%03d.csv", k)), []byte(rows), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(150 * time.Millisecond)
	}
	bucket, err := file.Open(opt.Bucket, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("j")}
	tier.Wait(t, "all rows to be committed", func() bool {
		manifest, _, err := store.Read(ctx)
		return len(ended) > 0 || (err == nil && checkpoint.RowsRead(manifest) >= 31)
	})
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	opt.UntilIdle = true
	r, err := run.Run(t.Context(), job, opt)
	if err != nil || r.RowsRead != 31 || r.Late != 0 {
		t.Errorf("the job ended with %+v, %v, want 31 rows, none of them late", r, err)
	}
}
