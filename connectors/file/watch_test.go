package file_test

import (
	"errors"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

func TestWatch(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "in")
	write := func(name string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("a\n1\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	s := file.Source{URL: dir, Watch: time.Second}
	if _, _, err := s.Describe(t.Context(), connectors.DescribeRequest{}); sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("an empty folder without declared columns: %v, want an Invalid error", err)
	}
	s.Schema = cols("a:int")
	if _, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{}); err != nil || len(splits) != 0 {
		t.Errorf("an empty folder with declared columns has splits %v, %v", splits, err)
	}

	var known []connectors.Split
	want := func(why string, paths ...string) {
		t.Helper()
		var err error
		if known, err = discover(t, s, known...); err != nil {
			t.Fatalf("%s: %v", why, err)
		}
		var got []string
		for _, k := range known {
			got = append(got, string(k.ID))
		}
		slices.Sort(got)
		if !slices.Equal(got, paths) {
			t.Errorf("%s: the files are %q, want %q", why, got, paths)
		}
	}
	a, b := write("a.csv"), write("dt=1/b.csv")
	want("two files, one in a folder below", a, b)
	before := known[0].Version
	if err := os.WriteFile(a, []byte("a\n1\n2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	want("a file has changed", a, b)
	if !slices.ContainsFunc(known, func(k connectors.Split) bool { return k.Version == before }) {
		t.Error("a changed file counts as a new one, so its rows would be read again")
	}
	if err := os.Remove(a); err != nil {
		t.Fatal(err)
	}
	want("a file is deleted while its reader may have it open", a, b)
	for i := range known {
		known[i].Ended = true
	}
	want("a file without rows is deleted", b)
	// A folder that is not mounted must not look like one whose files were deleted.
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := discover(t, s, known...); err == nil {
		t.Errorf("without the folder, Discover returned %v and no error", got)
	}
}

// The unread rows of a missing file may turn up under another name, so twins cannot count as level yet.
func TestAMissingUnreadFileIsUnsettled(t *testing.T) {
	s := file.Source{URL: t.TempDir() + "/*.jsonl", Watch: time.Second}
	path := filepath.Join(filepath.Dir(s.URL), "a.jsonl")
	if err := os.WriteFile(path, []byte("{}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	known, err := discover(t, s)
	if err := errors.Join(err, os.Remove(path)); err != nil || len(known) != 1 {
		t.Fatalf("the first poll found %v, error %v", known, err)
	}
	for _, c := range []struct{ starting, ended bool }{{false, false}, {true, false}, {false, true}} {
		known[0].Ended = c.ended
		req := knowing(known, nil)
		req.Starting = c.starting
		found, err := s.Discover(t.Context(), req)
		if err != nil || slices.Contains(found.Unsettled, known[0].ID) == c.ended {
			t.Errorf("%+v: the unsettled splits are %v, error %v", c, found.Unsettled, err)
		}
	}
}

// knowing returns a request for a poll that follows a checkpoint with the given splits.
func knowing(splits []connectors.Split, archived iter.Seq2[connectors.Split, error]) connectors.DiscoverRequest {
	return connectors.DiscoverRequest{Known: connectors.Known{Splits: splits, Archived: archived}}
}

// discover returns the splits that a poll finds without an archive.
func discover(t *testing.T, s file.Source, known ...connectors.Split) ([]connectors.Split, error) {
	found, err := s.Discover(t.Context(), knowing(known, nil))
	return found.Splits, err
}
