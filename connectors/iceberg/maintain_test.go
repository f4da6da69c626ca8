package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const day = 24 * time.Hour

// alter commits changes to the metadata, as another engine would.
func alter(t *testing.T, at Table, updates ...table.Update) {
	t.Helper()
	must(t, load(t, at).Update(t.Context(), nil, updates))
}

func setProperty(name, value string) table.Update {
	return table.NewSetPropertiesUpdate(ice.Properties{name: value})
}

// disown makes a table look as if another engine had created it.
func disown() table.Update { return table.NewRemovePropertiesUpdate([]string{"sabot.created"}) }

// backdate makes all snapshots of a table in a folder older.
func backdate(t *testing.T, folder string, by time.Duration) {
	t.Helper()
	versions, _ := filepath.Glob(folder + "/metadata/v*.json")
	text, err := os.ReadFile(fmt.Sprintf("%s/metadata/v%d.metadata.json", folder, len(versions)))
	must(t, err)
	var metadata map[string]json.RawMessage
	must(t, json.Unmarshal(text, &metadata))
	var snapshots []table.Snapshot
	must(t, json.Unmarshal(metadata["snapshots"], &snapshots))
	for i := range snapshots {
		snapshots[i].TimestampMs -= by.Milliseconds()
	}
	metadata["snapshots"], err = json.Marshal(snapshots)
	must(t, err)
	text, err = json.Marshal(metadata)
	must(t, err)
	must(t, os.WriteFile(fmt.Sprintf("%s/metadata/v%d.metadata.json", folder, len(versions)+1), text, 0o600))
}

// A table has three old snapshots when the sink adds a fourth.
func TestRetention(t *testing.T) {
	tier.Integration(t)
	const ageKey, countKey = table.MaxSnapshotAgeMsKey, table.MinSnapshotsToKeepKey
	millis := func(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }
	for name, c := range map[string]struct {
		age, keep time.Duration
		foreign   bool
		maintain  *bool
		property  [2]string
		mainAge   time.Duration
		mainCount int
		ref       table.RefType // of a reference to the second snapshot
		want      int
		notice    string
	}{
		"own":                  {age: 2 * day, want: 1},
		"own, kept longer":     {age: 2 * day, keep: 3 * day, want: 4},
		"foreign":              {age: 9 * day, foreign: true, want: 4, notice: "maintain = true"},
		"foreign, young":       {age: 4 * day, foreign: true, maintain: new(true), keep: 1, want: 4, notice: "120h"},
		"foreign, old":         {age: 9 * day, foreign: true, maintain: new(true), want: 1},
		"foreign, declined":    {age: 9 * day, foreign: true, maintain: new(false), want: 4},
		"foreign, shortened":   {age: 2 * day, foreign: true, maintain: new(true), property: [2]string{ageKey, millis(day)}, want: 1},
		"the table's age":      {age: 2 * day, keep: 1, property: [2]string{ageKey, millis(3 * day)}, want: 4, notice: "72h"},
		"forever":              {age: 9 * day, property: [2]string{ageKey, "9223372036854775807"}, want: 4},
		"the table's count":    {age: 2 * day, property: [2]string{countKey, "3"}, want: 3},
		"the branch's age":     {age: 2 * day, mainAge: 90 * day, want: 4},
		"the branch's count":   {age: 2 * day, mainCount: 2, want: 2},
		"a tag":                {age: 2 * day, ref: table.TagRef, want: 2},
		"another branch":       {age: 2 * day, ref: table.BranchRef, want: 3},
		"no garbage collected": {age: 2 * day, property: [2]string{"gc.enabled", "FALSE"}, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			schema := schemaOf(t, "k int64")
			s := ready(t, &Sink{}, schema)
			for n := range uint64(3) {
				publish(t, s, n+1, schema, fmt.Sprint(n))
			}
			snapshots := load(t, s.Table).Snapshots()
			updates := []table.Update{table.NewSetSnapshotRefUpdate("main", snapshots[2].SnapshotID, table.BranchRef, 0,
				c.mainAge.Milliseconds(), c.mainCount)}
			if c.foreign {
				updates = append(updates, disown())
			}
			if c.property[0] != "" {
				updates = append(updates, setProperty(c.property[0], c.property[1]))
			}
			if c.ref != "" {
				updates = append(updates, table.NewSetSnapshotRefUpdate("audit", snapshots[1].SnapshotID, c.ref, 0, 0, 0))
			}
			alter(t, s.Table, updates...)
			backdate(t, s.URL, c.age)

			s.Maintain, s.KeepSnapshots = c.maintain, c.keep
			notice := ""
			env := connectors.Env{Notice: func(text string) { notice += text }}
			must(t, check(t, s, connectors.InspectRequest{Env: env, Schema: schema}))
			if !strings.Contains(notice, c.notice) || (notice == "") != (c.notice == "") {
				t.Errorf("got the notice %q, want one with %q", notice, c.notice)
			}
			publish(t, s, 4, schema, "3")
			if got := len(load(t, s.Table).Snapshots()); got != c.want {
				t.Errorf("%d snapshots remain, want %d", got, c.want)
			}
			expect(t, s.Table, "0", "1", "2", "3")
		})
	}
}

func TestMalformedRetentionIsRefused(t *testing.T) {
	schema := schemaOf(t, "k int64")
	s := ready(t, &Sink{}, schema)
	alter(t, s.Table, setProperty(table.MaxSnapshotAgeMsKey, "90d"))
	expectInvalid(t, check(t, s, connectors.InspectRequest{Schema: schema}), "90d")
}

// filesOf returns the live files of a table, oldest first.
func filesOf(t *testing.T, at Table) []lake.File {
	t.Helper()
	files, err := load(t, at).Files(t.Context(), 0)
	must(t, err)
	slices.SortStableFunc(files, func(a, b lake.File) int { return int(a.Sequence() - b.Sequence()) })
	return files
}

// copyOf copies a local Parquet file of a table without partitions, and returns the start of its entry.
func copyOf(t *testing.T, f ice.DataFile, content ice.ManifestEntryContent, location string) *ice.DataFileBuilder {
	t.Helper()
	body, err := os.ReadFile(f.FilePath())
	must(t, err)
	must(t, os.WriteFile(location, body, 0o600))
	entry, err := ice.NewDataFileBuilder(*ice.UnpartitionedSpec, content, location, ice.ParquetFile, nil, nil, nil,
		f.Count(), f.FileSizeBytes())
	must(t, err)
	return entry
}

func TestExpiryKeepsImportedFiles(t *testing.T) {
	for _, mapped := range []bool{false, true} {
		schema := schemaOf(t, "k int64")
		imports := Table{Locations: []string{t.TempDir()}}
		s := ready(t, &Sink{Table: imports, Key: []string{"k"}, KeepSnapshots: time.Nanosecond}, schema)
		publish(t, s, 1, schema, "1")
		own, outside, inside := filesOf(t, s.Table)[0], imports.Locations[0]+"/a.parquet", s.URL+"/data/b.parquet"
		must(t, load(t, s.Table).Commit(t.Context(), lake.Change{Added: []ice.DataFile{
			copyOf(t, own, ice.EntryContentData, outside).Build(), copyOf(t, own, ice.EntryContentData, inside).Build()}}))
		if mapped {
			alter(t, s.Table, setProperty(table.DefaultNameMappingKey, `[{"field-id": 1, "names": ["k"]}]`))
		}
		publish(t, s, 2, schema, "1")
		for location, stays := range map[string]bool{own.FilePath(): false, outside: true, inside: mapped} {
			if _, err := os.Stat(location); (err == nil) != stays {
				t.Errorf("with a name mapping: %t: %s has the error %v, and should stay: %t", mapped, location, err, stays)
			}
		}
	}
}

// dueForCompaction returns a sink whose table has ten files with two rows each.
func dueForCompaction(t *testing.T) (s *Sink, rows []string) {
	schema := schemaOf(t, "k int64; v string")
	s = ready(t, &Sink{Key: []string{"k"}, Maintain: new(false)}, schema)
	for n := range uint64(filesPerMerge) {
		rows = append(rows, fmt.Sprint(2*n, "|a"), fmt.Sprint(2*n+1, "|b"))
		publish(t, s, n+1, schema, rows[2*n:]...)
	}
	return s, rows
}

// deleteByEquality deletes the keys of a file from all older files.
func deleteByEquality(t *testing.T, s *Sink, keys ice.DataFile) {
	entry := copyOf(t, keys, ice.EntryContentEqDeletes, s.URL+"/data/equal.parquet").EqualityFieldIDs([]int{1})
	must(t, load(t, s.Table).Commit(t.Context(), lake.Change{Added: []ice.DataFile{entry.Build()}}))
}

func TestCompactionSparesFilesWithEqualityDeletes(t *testing.T) {
	s, rows := dueForCompaction(t)
	deleteByEquality(t, s, filesOf(t, s.Table)[0])
	if c, err := s.stageCompaction(t.Context(), load(t, s.Table)); c != nil || err != nil {
		t.Errorf("got a compaction, or the error %v", err)
	}
	expect(t, s.Table, rows[2:]...)
}

func TestCompactionIsVerified(t *testing.T) {
	for says, damage := range map[string]func(*testing.T, *lake.Table, *stagedCompaction){
		// The writer has stored another value.
		"checksum": func(t *testing.T, _ *lake.Table, c *stagedCompaction) { c.copied.checksum++ },
		// The reader has skipped a file.
		"22 live rows": func(t *testing.T, _ *lake.Table, c *stagedCompaction) { c.replaced = append(c.replaced, c.replaced[0]) },
		// The reader has not found a column.
		`column "v"`: func(t *testing.T, at *lake.Table, c *stagedCompaction) {
			schema, err := table.SchemaToArrowSchema(at.CurrentSchema(), nil, true, false)
			must(t, err)
			c.copied = rowDigest{}
			w := &fileWriter{table: at, schema: schema}
			nulls := batchOf(t, schema, slices.Repeat([]string{"1|~"}, 20)...)
			must(t, errors.Join(c.copied.add(nulls), w.write(partition{}, nulls, false)))
			must(t, w.flush(t.Context()))
			c.written = w.done
		},
	} {
		t.Run(says, func(t *testing.T) {
			s, rows := dueForCompaction(t)
			at := load(t, s.Table)
			c, err := s.stageCompaction(t.Context(), at)
			must(t, err)
			damage(t, at, c)
			if err := c.commit(t.Context(), at); !errors.Is(err, errUnverified) || !strings.Contains(err.Error(), says) {
				t.Errorf("got the error %v", err)
			}
			if _, err := os.Stat(c.written[0].FilePath()); err == nil {
				t.Error("the new file remains")
			}
			expect(t, s.Table, rows...)
		})
	}
}

// Another writer commits while a compaction is under way. The row with the key 0 has been deleted before.
func TestCompactionBesideOtherWriters(t *testing.T) {
	changes := schemaOf(t, "k int64; v string; _op string")
	for name, c := range map[string]struct {
		meanwhile func(*testing.T, *Sink)
		commits   bool
	}{
		"deletes from other files": {commits: true, meanwhile: func(t *testing.T, s *Sink) {
			publish(t, s, 21, changes, "50|a|insert", "51|a|insert")
			publish(t, s, 22, changes, "50|~|delete")
		}},
		"a position delete":  {meanwhile: func(t *testing.T, s *Sink) { publish(t, s, 21, changes, "2|~|delete") }},
		"an equality delete": {meanwhile: func(t *testing.T, s *Sink) { deleteByEquality(t, s, filesOf(t, s.Table)[1]) }},
		"a rollback of the delete": {meanwhile: func(t *testing.T, s *Sink) {
			at := load(t, s.Table)
			must(t, at.Commit(t.Context(), lake.Change{Parent: at.SnapshotByID(*at.CurrentSnapshot().ParentSnapshotID)}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := dueForCompaction(t)
			publish(t, s, 20, changes, "0|~|delete")
			at := load(t, s.Table)
			staged, err := s.stageCompaction(t.Context(), at)
			must(t, err)
			c.meanwhile(t, s)
			want := contentOf(t, s.Table)
			must(t, staged.commit(t.Context(), at))
			expect(t, s.Table, want...)
			if committed := at.CurrentSnapshot().Summary.Operation == table.OpReplace; committed != c.commits {
				t.Errorf("the compaction has committed: %t", committed)
			}
		})
	}
}

func TestNoCommitAfterAnUpgradeToFormat3(t *testing.T) {
	s, _ := dueForCompaction(t)
	at := load(t, s.Table)
	c, err := s.stageCompaction(t.Context(), at)
	must(t, err)
	alter(t, s.Table, table.NewUpgradeFormatVersionUpdate(3))
	expectInvalid(t, c.commit(t.Context(), at), "version 3")
}
