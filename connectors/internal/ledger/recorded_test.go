package ledger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

var record = flag.String("record", "", "name of a new recording in testdata, such as 18.json")

// recording is the state of a reader, with the part of its position that belongs to the ledger.
type recording struct {
	connectors.State `json:"-"` // the ledger calls no other methods than those below

	Progress Progress
	Entries  []recordedEntry // in the order of their keys and suffixes
}

type recordedEntry struct{ Key, Suffix, Value []byte }

func (r *recording) search(key, suffix []byte) (int, bool) {
	return slices.BinarySearchFunc(r.Entries, recordedEntry{Key: key, Suffix: suffix}, func(a, b recordedEntry) int {
		return slices.CompareFunc([][]byte{a.Key, a.Suffix}, [][]byte{b.Key, b.Suffix}, bytes.Compare)
	})
}

func (r *recording) Put(key, suffix, value []byte) {
	r.Delete(key, suffix)
	i, _ := r.search(key, suffix)
	r.Entries = slices.Insert(r.Entries, i, recordedEntry{slices.Clone(key), slices.Clone(suffix), slices.Clone(value)})
}

func (r *recording) Delete(key, suffix []byte) {
	if i, found := r.search(key, suffix); found {
		r.Entries = slices.Delete(r.Entries, i, i+1)
	}
}

func (r *recording) Find(_ context.Context, ranges []connectors.StateRange) ([]connectors.StatePage, error) {
	pages := make([]connectors.StatePage, len(ranges))
	for p, wanted := range ranges {
		i, _ := r.search(wanted.Key, wanted.From)
		for ; i < len(r.Entries) && bytes.Equal(r.Entries[i].Key, wanted.Key); i++ {
			entry := connectors.StateEntry{Suffix: r.Entries[i].Suffix, Value: r.Entries[i].Value}
			pages[p].Entries = append(pages[p].Entries, entry)
		}
	}
	return pages, nil
}

// The tables of a recording. Items have no key, and are deleted with their order.
const (
	items = iota
	orders
)

func item(order uint64, name string) Row { return Row{{Number: order}, {Text: name}, {Null: true}} }

func order(id uint64) Row { return Row{{Number: id}} }

func (r *recording) ledger(emit func(Emitted)) *Ledger {
	weights := []Weight{func(dst []byte, v Value) []byte { return fmt.Append(dst, v.Number) }}
	l := &Ledger{
		State:    r,
		Progress: &r.Progress,
		Tables: []*Table{
			items: {Multiset: true, Columns: []Column{
				{Name: "order", Stored: true}, {Name: "name", Stored: true}, {Name: "note", Stored: true}}},
			orders: {Key: []int{0}, Columns: []Column{{Name: "id", Stored: true}}},
		},
		ForeignKeys: []*ForeignKey{{Child: items, Parent: orders, Columns: []int{0}, References: []int{0},
			OnDelete: Cascade, ChildWeights: weights, ParentWeights: weights}},
		Emit:  emit,
		Yield: func(context.Context) error { return nil },
	}
	l.Init()
	return l
}

// writeRecording stores rows, both kinds of index, and a spool whose changes need all of them.
func writeRecording(t *testing.T, path string) {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%s must never be recorded again", path)
	}
	var r recording
	l := r.ledger(nil)
	l.Record(orders, order(1))
	l.Record(orders, order(300))
	for _, row := range []Row{item(1, "tea"), item(300, "café"), item(1, "jam")} {
		l.Record(items, row)
	}
	l.Spool(Change{Table: items, Before: item(1, "jam"), After: item(1, "honey"), Time: 1000})
	l.Spool(Change{Table: orders, Before: order(300), Cascades: true, Time: 2000})
	l.Spool(Change{Table: items, After: item(1, "bread"), Time: 3000})
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A bucket with a captured table can be resumed only with its server, so the recorded buckets have
// no ledger. These recordings stand in for them: all later versions must read them.
func TestRecordedLedgersResume(t *testing.T) {
	if *record != "" {
		writeRecording(t, filepath.Join("testdata", *record))
	}
	paths, _ := filepath.Glob("testdata/*.json")
	if len(paths) == 0 {
		t.Fatal("there are no recordings")
	}
	for _, path := range paths {
		var r recording
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		var at int64
		l := r.ledger(func(e Emitted) { got = append(got, fmt.Sprint(at, e.ID, e.Before, e.After)) })
		err = l.Drain(t.Context(), r.Progress.Spooled, func(c Change) error {
			at = c.Time
			return l.Apply(t.Context(), c)
		})
		want := []string{
			fmt.Sprint(1000, 3, item(1, "jam"), item(1, "honey")),
			fmt.Sprint(2000, 2, item(300, "café"), Row(nil)),
			fmt.Sprint(3000, 4, Row(nil), item(1, "bread")),
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s gives %q, %v, want %q", path, got, err, want)
		}
	}
}
