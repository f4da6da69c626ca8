package iceberg

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// editFields commits a schema in which change has been applied to the fields of every struct.
func editFields(t *testing.T, at Table, change func(ice.NestedField) []ice.NestedField) {
	t.Helper()
	var edit func(ice.Type) ice.Type
	edit = func(typ ice.Type) ice.Type {
		switch typ := typ.(type) {
		case *ice.StructType:
			var fields []ice.NestedField
			for _, f := range typ.FieldList {
				f.Type = edit(f.Type)
				fields = append(fields, change(f)...)
			}
			return &ice.StructType{FieldList: fields}
		case *ice.ListType:
			return &ice.ListType{ElementID: typ.ElementID, Element: edit(typ.Element)}
		}
		return typ
	}
	stored := load(t, at)
	fields := edit(new(stored.CurrentSchema().AsStruct())).(*ice.StructType).FieldList
	alter(t, at, table.NewAddSchemaUpdate(ice.NewSchema(len(stored.Schemas()), fields...)), table.NewSetCurrentSchemaUpdate(-1))
}

// renameFields renames fields at any depth. It drops those whose new name is empty.
func renameFields(t *testing.T, at Table, names map[string]string) {
	t.Helper()
	editFields(t, at, func(f ice.NestedField) []ice.NestedField {
		if name, changes := names[f.Name]; changes {
			f.Name = name
		}
		if f.Name == "" {
			return nil
		}
		return []ice.NestedField{f}
	})
}

// addColumn adds a column of the type long after the column k.
func addColumn(t *testing.T, at Table, name string) {
	t.Helper()
	added := ice.NestedField{ID: load(t, at).LastColumnID() + 1, Name: name, Type: ice.PrimitiveTypes.Int64}
	editFields(t, at, func(f ice.NestedField) []ice.NestedField {
		if f.Name == "k" {
			return []ice.NestedField{f, added}
		}
		return []ice.NestedField{f}
	})
}

// sinkRun does for a sink what the engine does: it records the identity, and passes it back.
type sinkRun struct {
	*Sink
	t       *testing.T
	rows    *arrow.Schema
	record  connectors.Identity
	outputs uint64
	notices string
}

func startRun(t *testing.T, s *Sink, columns string) *sinkRun {
	s.URL = t.TempDir()
	t.Cleanup(func() { s.Close() })
	r := &sinkRun{Sink: s, t: t, rows: schemaOf(t, columns)}
	must(t, r.start())
	return r
}

func (r *sinkRun) start() error {
	env := connectors.Env{Job: "job", Run: "run", Notice: func(text string) { r.notices += text }}
	published := r.outputs > 0 && len(r.record.Objects) > 0
	found, err := r.Inspect(r.t.Context(),
		connectors.InspectRequest{Env: env, Sink: "out", Schema: r.rows, Published: published, Identity: r.record})
	if err == nil {
		err = r.record.Compare(found.Identity, r.rows)
	}
	if err == nil {
		r.record = r.record.Update(found.Identity)
	}
	return err
}

func (r *sinkRun) adopt() error {
	r.record = connectors.Identity{}
	return r.start()
}

func (r *sinkRun) write(rows ...string) error {
	r.outputs++
	out := connectors.NewOutput(output(r.outputs), batchOf(r.t, r.rows, rows...))
	out.Identity = r.record
	return r.Publish(r.t.Context(), out)
}

// mustStop checks that both the next output and the next start report a change.
func (r *sinkRun) mustStop(kind connectors.ChangeKind, row string) {
	r.t.Helper()
	for _, err := range []error{r.write(row), r.start()} {
		if change, ok := errors.AsType[*connectors.ChangeError](err); !ok || change.Kind != kind {
			r.t.Fatalf("got the error %v, want a change of kind %d", err, kind)
		}
	}
}

func TestSinkFollowsRenames(t *testing.T) {
	r := startRun(t, &Sink{Key: []string{"k"}, PartitionBy: []string{"bucket(2, k)"}},
		"k int64; a int64; B int64; l list<struct<x int64>>")
	must(t, r.write(`1|10|11|[{"x":1}]`, `2|20|21|[{"x":2}]`))
	renameFields(t, r.Table, map[string]string{"k": "id", "a": "B", "B": "a", "l": "list", "x": "y"})
	must(t, r.write(`1|12|13|[{"x":3}]`))
	must(t, r.start())
	must(t, r.write(`3|30|31|[{"x":4}]`))
	expect(t, r.Table, `1|12|13|[{"y":3}]`, `2|20|21|[{"y":2}]`, `3|30|31|[{"y":4}]`)
	if !strings.Contains(r.notices, `"list.element.y"`) {
		t.Errorf("the notices are %q", r.notices)
	}

	// The job takes up some of the new names, and adds a field.
	r.rows, r.Key = schemaOf(t, "id int64; a int64; B int64; list list<struct<x int64, z int64>>"), []string{"id"}
	r.PartitionBy = []string{"bucket(2, id)"}
	must(t, r.start())
	must(t, r.write(`2|22|23|[{"x":5,"z":6}]`))
	expect(t, r.Table, `1|12|13|[{"y":3,"z":null}]`, `2|22|23|[{"y":5,"z":6}]`, `3|30|31|[{"y":4,"z":null}]`)
}

func TestSinkFollowsARenameWithoutARecord(t *testing.T) {
	r := startRun(t, &Sink{Key: []string{"k"}}, "k int64; v int64")
	must(t, r.write("1|10"))
	renameFields(t, r.Table, map[string]string{"k": "id", "v": "w"})
	must(t, r.adopt())
	must(t, r.write("1|11"))
	expect(t, r.Table, "1|11")
}

func TestAnotherColumnTakesTheOldName(t *testing.T) {
	r := startRun(t, &Sink{}, "k int64; v int64")
	renameFields(t, r.Table, map[string]string{"v": "old"})
	addColumn(t, r.Table, "v")
	must(t, r.write("1|10"))
	r.rows = schemaOf(t, "k int64; v int64; old int64")
	must(t, r.start())
	must(t, r.write("2|20|21"))
	must(t, r.start())
	must(t, r.write("3|30|31"))
	expect(t, r.Table, "1|~|10", "2|20|21", "3|30|31")
}

func TestSinkNeverAddsADroppedFieldBack(t *testing.T) {
	for dropped, want := range map[string]string{"v": `{"x":3,"y":4}|1`, "x": `2|{"y":4}|1`, "s": "2|1"} {
		t.Run(dropped, func(t *testing.T) {
			r := startRun(t, &Sink{Key: []string{"k"}}, "v int64; s struct<x int64, y int64>; k int64")
			must(t, r.write(`0|{}|1`))
			renameFields(t, r.Table, map[string]string{dropped: ""})
			r.mustStop(connectors.Dropped, `2|{"x":3,"y":4}|1`)
			expectInvalid(t, check(t, r.Sink, connectors.InspectRequest{Schema: r.rows}), "never adds back") // a new run

			must(t, r.adopt())
			must(t, r.write(`2|{"x":3,"y":4}|1`))
			expect(t, r.Table, want)
			if !strings.Contains(r.notices, "are not written") {
				t.Errorf("the notices are %q", r.notices)
			}
		})
	}
}

func TestAColumnIsDroppedAndAddedAgain(t *testing.T) {
	r := startRun(t, &Sink{}, "k int64; v int64")
	must(t, r.write("1|10"))
	renameFields(t, r.Table, map[string]string{"v": ""})
	addColumn(t, r.Table, "v")
	r.mustStop(connectors.Dropped, "2|20")
	must(t, r.adopt())
	must(t, r.write("2|20"))
	expect(t, r.Table, "1|~", "2|20")
}

func TestADroppedKeyCannotBeAdopted(t *testing.T) {
	r := startRun(t, &Sink{Key: []string{"k"}}, "k int64; v int64")
	must(t, r.write("1|10"))
	renameFields(t, r.Table, map[string]string{"k": ""})
	r.mustStop(connectors.Dropped, "2|20")
	expectInvalid(t, r.adopt(), "cannot do without")
}

// foreignCommit adds an empty snapshot of another writer.
func foreignCommit(t *testing.T, at Table) {
	must(t, load(t, at).Commit(t.Context(), lake.Change{}))
}

// expireAll removes all snapshots but the current one.
func expireAll(t *testing.T, at Table) {
	must(t, load(t, at).Expire(t.Context(), lake.Retention{Age: time.Nanosecond}))
	if n := len(load(t, at).Snapshots()); n != 1 {
		t.Fatalf("%d snapshots remain", n)
	}
}

func TestSinkNoticesAnotherHistory(t *testing.T) {
	rollBack := func(t *testing.T, at Table) {
		alter(t, at, table.NewSetSnapshotRefUpdate("main", *load(t, at).CurrentSnapshot().ParentSnapshotID, table.BranchRef, 0, 0, 0))
	}
	replace := func(t *testing.T, at Table) { alter(t, at, table.NewRemoveSnapshotRefUpdate("main")) }
	drop := func(t *testing.T, at Table) { must(t, os.RemoveAll(at.URL+"/metadata")) }
	recreate := func(t *testing.T, at Table) { ready(t, &Sink{Table: at}, schemaOf(t, "k int64")) }
	for name, c := range map[string]struct {
		steps []func(*testing.T, Table)
		kind  connectors.ChangeKind
		want  string
	}{
		"rolled back":             {[]func(*testing.T, Table){rollBack}, connectors.Diverged, "1 4"},
		"rolled back and written": {[]func(*testing.T, Table){rollBack, foreignCommit}, connectors.Diverged, "1 4"},
		"rolled back and expired": {[]func(*testing.T, Table){rollBack, foreignCommit, expireAll, foreignCommit,
			foreignCommit, expireAll}, connectors.Diverged, "1 4"},
		"replaced and expired": {[]func(*testing.T, Table){replace, foreignCommit, foreignCommit, expireAll},
			connectors.Diverged, "4"},
		"replaced and expired within a millisecond": {[]func(*testing.T, Table){replace, foreignCommit, foreignCommit,
			expireAll, equalizeTimes}, connectors.Diverged, "4"},
		"replaced":             {[]func(*testing.T, Table){replace}, connectors.Diverged, "4"},
		"replaced and written": {[]func(*testing.T, Table){replace, foreignCommit}, connectors.Diverged, "4"},
		"dropped":              {[]func(*testing.T, Table){drop}, connectors.Replaced, "4"},
		"created again":        {[]func(*testing.T, Table){drop, recreate}, connectors.Replaced, "4"},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRun(t, &Sink{}, "k int64")
			must(t, errors.Join(r.write("1"), r.write("2")))
			for _, step := range c.steps {
				step(t, r.Table)
			}
			r.mustStop(c.kind, "3")
			must(t, errors.Join(r.adopt(), r.start(), r.write("4"), r.start()))
			expect(t, r.Table, strings.Fields(c.want)...)
		})
	}
}

func TestExpiryAndRewindsAreNoOtherHistory(t *testing.T) {
	r := startRun(t, &Sink{}, "k int64")
	must(t, errors.Join(r.write("1"), r.write("2")))
	must(t, errors.Join(r.Rewind(t.Context(), output(2), 2), r.start(), r.write("3")))
	foreignCommit(t, r.Table)
	expireAll(t, r.Table)
	must(t, r.start())
	foreignCommit(t, r.Table)
	expireAll(t, r.Table)
	must(t, r.start())
	earlier := slices.Collect(load(t, r.Table).PreviousFiles())
	for _, version := range earlier {
		must(t, os.Remove(strings.TrimPrefix(version.MetadataFile, "file://")))
	}
	must(t, errors.Join(r.start(), r.write("4")))
	expect(t, r.Table, "1", "3", "4")
}

// currentRows returns the rows of a table whose columns begin with k and v.
func currentRows(t *testing.T, at Table) (rows []conntest.Row) {
	for _, text := range contentOf(t, at) {
		var r conntest.Row
		_, _ = fmt.Sscanf(text, "%d|%d", &r.K, &r.V) // v is 0 if it is null or gone
		rows = append(rows, r)
	}
	return rows
}

func TestSinkOfAChangingTable(t *testing.T) {
	tier.Integration(t)
	for name, key := range map[string][]string{"appends": nil, "upserts": {"k"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conntest.ChangingSink(t, func(t *testing.T) (connectors.Sink, conntest.Table) {
				schema := schemaOf(t, "k int64; v int64")
				s := ready(t, &Sink{Key: key, RollAge: time.Millisecond}, schema)
				return s, conntest.Table{
					Rows:   func() []conntest.Row { return currentRows(t, s.Table) },
					Rename: func() { renameFields(t, s.Table, map[string]string{"v": "w"}) },
					Drop:   func() { renameFields(t, s.Table, map[string]string{"v": ""}) },
					Replace: func() {
						must(t, os.RemoveAll(s.URL+"/metadata"))
						ready(t, &Sink{Table: s.Table}, schema)
					},
					Backup: func() func() {
						id := load(t, s.Table).CurrentSnapshot().SnapshotID
						return func() { alter(t, s.Table, table.NewSetSnapshotRefUpdate("main", id, table.BranchRef, 0, 0, 0)) }
					},
				}
			})
		})
	}
}

// equalizeTimes gives all versions and snapshots of a table in a folder the same timestamp.
func equalizeTimes(t *testing.T, at Table) {
	times := regexp.MustCompile(`("(?:timestamp|last-updated)-ms": ?)\d+`)
	now := fmt.Sprint("${1}", time.Now().UnixMilli())
	versions, err := filepath.Glob(at.URL + "/metadata/v*.json")
	must(t, err)
	for _, name := range versions {
		text, err := os.ReadFile(name)
		must(t, err)
		must(t, os.WriteFile(name, times.ReplaceAll(text, []byte(now)), 0o600))
	}
}
