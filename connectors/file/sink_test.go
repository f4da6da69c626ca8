package file_test

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

var formats = []file.Format{file.Parquet, file.Arrow, file.CSV, file.JSONL}

func outputID(number uint64) connectors.OutputID {
	return connectors.OutputID{Job: "job", Run: "r1", Sink: "out", Range: "s000", Number: number}
}

// visible returns the files in a folder that data tools read. They skip names that begin with a dot
// or an underscore.
func visible(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case strings.ContainsAny(d.Name()[:1], "._") && d.IsDir():
			return fs.SkipDir
		case strings.ContainsAny(d.Name()[:1], "._") || d.IsDir():
			return nil
		}
		body, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		out[name] = string(body)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestSinkConforms(t *testing.T) {
	plain := write(t, "plain", nil)
	bad := map[string]connectors.Sink{
		"no URL":                            file.Sink{},
		"an unknown format":                 file.Sink{URL: t.TempDir(), Format: "xml"},
		"another scheme":                    file.Sink{URL: "ftp://bucket/out"},
		"a file in place of a folder":       file.Sink{URL: plain},
		"a file in place of a folder above": file.Sink{URL: filepath.Join(plain, "sub", "out")},
	}
	for _, f := range formats {
		t.Run(string(f), func(t *testing.T) {
			conntest.Sink(t, func(t *testing.T) conntest.Destination {
				dir := filepath.Join(t.TempDir(), "deep", "out")
				return conntest.Destination{
					Open:    func() connectors.Sink { return file.Sink{URL: dir, Format: f} },
					Outputs: func() map[string]string { return visible(t, filepath.Dir(filepath.Dir(dir))) },
					Put: func(name, content string) {
						if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
							t.Fatal(err)
						}
						if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
							t.Fatal(err)
						}
					},
					Foreign: func(id connectors.OutputID) []string {
						name := id.String() + "." + string(f)
						prefix := fmt.Sprintf("%s-%s-%s-", id.Job, id.Run, id.Sink)
						return []string{"notes.txt", name + ".bak", "copy of " + name, "sub/" + name,
							prefix + "summary." + string(f), prefix + "s000-7." + string(f),
							prefix + "s000-0000000x." + string(f), prefix + "s000/00000007." + string(f),
							prefix + "." + string(f)}
					},
				}
			}, small(t), bad)
		})
	}
}

// A source reads back everything that a sink has written: every type, nulls, and values that look
// like another type.
func TestRoundTrip(t *testing.T) {
	tier.Integration(t)
	rng := rand.New(rand.NewPCG(7, 8))
	recs := map[string]arrow.RecordBatch{}
	for _, nullable := range []bool{true, false} {
		recs[fmt.Sprintf("all types, nullable %v", nullable)] = random(rng, schemaOf(nullable, canonical...), 20)
	}
	for _, typ := range canonical {
		recs[fmt.Sprintf("%s alone", typ)] = random(rng, schemaOf(true, typ), 8)
	}
	var rows []row
	for _, s := range awkwardStrings {
		rows = append(rows, row{nil, s}, row{s, s}, row{s, nil})
	}
	recs["texts"] = table(t, cols(`a,"b":text`, "c\nd:text"), rows...)
	recs["no rows"] = random(rng, schemaOf(true, canonical...), 0)
	for _, f := range formats {
		for name, rec := range recs {
			t.Run(string(f)+"/"+name, func(t *testing.T) {
				dir := t.TempDir()
				if err := (file.Sink{URL: dir, Format: f}).Publish(t.Context(),
					connectors.NewOutput(outputID(1), rec)); err != nil {
					t.Fatal(err)
				}
				src := file.Source{URL: filepath.Join(dir, "*"), Schema: rec.Schema()}
				conntest.Source(t, opener(src), rec)
			})
		}
	}
}

// Without a format, a folder that is named like a file gets files of that format.
func TestFolderNamesTheFormat(t *testing.T) {
	rec := table(t, cols("a:int"), row{1})
	for folder, want := range map[string]string{
		"out":              ".parquet",
		"out.csv":          ".csv",
		"out.JSON/":        ".jsonl",
		"2026.01":          ".parquet",
		"flights.csv/2026": ".parquet",
	} {
		dir := t.TempDir()
		if err := (file.Sink{URL: dir + "/" + folder}).Publish(t.Context(),
			connectors.NewOutput(outputID(1), rec)); err != nil {
			t.Fatal(err)
		}
		for name := range visible(t, dir) {
			if filepath.Ext(name) != want {
				t.Errorf("%s: the output is %s, want a %s file", folder, name, want)
			}
		}
	}
}

// If an output exists, it has been published before, and the sink does not touch it.
func TestPublishedBefore(t *testing.T) {
	for _, f := range formats {
		t.Run(string(f), func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, outputID(3).String()+"."+string(f))
			if err := os.WriteFile(path, []byte("as it was"), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := (file.Sink{URL: dir, Format: f}).Publish(t.Context(),
				connectors.NewOutput(outputID(3), small(t))); err != nil {
				t.Fatalf("Publish of an existing output: %v", err)
			}
			if got := visible(t, dir)[filepath.Base(path)]; got != "as it was" {
				t.Errorf("the output holds %q, want it untouched", got)
			}
		})
	}
}

// If a process dies while it writes, it leaves no file that could be mistaken for an output.
func TestLeftoversAreNoOutputs(t *testing.T) {
	dir := t.TempDir()
	sink := file.Sink{URL: dir, Format: file.JSONL}
	if err := sink.Publish(t.Context(), connectors.NewOutput(outputID(1), small(t))); err != nil {
		t.Fatal(err)
	}
	want := visible(t, dir)
	tmp := filepath.Join(dir, ".tmp", "other", outputID(2).String()+".jsonl")
	if err := os.MkdirAll(filepath.Dir(tmp), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(tmp, []byte(`{"a":`), 0o644); err != nil {
		t.Fatal(err)
	}
	if found, err := sink.Published(t.Context(),
		[]connectors.Owner{{Job: "job", Run: "r2"}}); len(found) != 0 || err != nil {
		t.Errorf("outputs of another run: %v, error %v, want none", found, err)
	}
	rows, bad, err := readAll(t, file.Source{URL: filepath.Join(dir, "*.jsonl")})
	if err != nil || len(rows) != 12 || len(bad) != 0 {
		t.Errorf("a source of the folder: %d rows, %d bad records, error %v, want the 12 rows of %d output", len(rows),
			len(bad), err, len(want))
	}
}

func TestPublishIsRefused(t *testing.T) {
	plain := write(t, "plain", nil)
	for name, url := range map[string]string{"a file in place of the folder": plain,
		"a file above": filepath.Join(plain, "out")} {
		t.Run(name, func(t *testing.T) {
			err := file.Sink{URL: url}.Publish(t.Context(), connectors.NewOutput(outputID(1), small(t)))
			if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(fmt.Sprint(err), plain) {
				t.Errorf("error is %v, want an Invalid one that names %s", err, plain)
			}
		})
	}
	t.Run("no permission", func(t *testing.T) {
		if os.Geteuid() == 0 {
			t.Skip("root may write to any folder")
		}
		dir := filepath.Join(t.TempDir(), "out")
		if err := os.Mkdir(dir, 0o500); err != nil {
			t.Fatal(err)
		}
		err := file.Sink{URL: dir}.Publish(t.Context(), connectors.NewOutput(outputID(1), small(t)))
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(fmt.Sprint(err), dir) {
			t.Errorf("error is %v, want an Invalid one that names %s", err, dir)
		}
	})
}

// The bucket gives up on a conditional write that takes too long, which may take effect before or
// after the retry.
func TestPublishWithUnknownOutcome(t *testing.T) {
	for _, arrivesFirst := range []bool{true, false} {
		objects, writes := mem.New(), 0
		b := fault.Wrap(objects, func(c fault.Call) (f fault.Fault) {
			if c.Op == fault.PutIf {
				if writes++; writes == 1 {
					f.Late = objstore.ErrAmbiguous
				}
			}
			return f
		})
		ctx := bucketurl.With(t.Context(), objstore.Scheme{Name: "test",
			Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return b, nil }})
		publish := func() error {
			return file.Sink{URL: "test://out", Format: file.CSV}.Publish(ctx, connectors.NewOutput(outputID(1), small(t)))
		}
		if err := publish(); !objstore.IsTransient(err) {
			t.Fatalf("the error is %v, want one that is retried", err)
		}
		if arrivesFirst {
			b.ApplyLate()
		}
		if err := publish(); err != nil {
			t.Fatal(err)
		}
		b.ApplyLate()
		var keys []string
		for o, err := range objects.List(ctx, "") {
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, o.Key)
		}
		if len(keys) != 1 || keys[0] != outputID(1).String()+".csv" {
			t.Errorf("the folder has %q, want one output", keys)
		}
	}
}
