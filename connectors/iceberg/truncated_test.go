package iceberg

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot"
)

// An Avro file without its blocks still decodes, and must not pass for a table without rows.
func TestTruncatedManifests(t *testing.T) {
	listOf := func(e *otherEngine) string {
		return strings.TrimPrefix(e.table.CurrentSnapshot().ManifestList, "file://")
	}
	for name, locate := range map[string]func(*otherEngine) string{
		"list": listOf,
		"manifest": func(e *otherEngine) string {
			files, err := filepath.Glob(filepath.Join(filepath.Dir(listOf(e)), "sabot-manifest-*.avro"))
			if err != nil || len(files) != 1 {
				e.t.Fatalf("the manifests are %q: %v", files, err)
			}
			return files[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newOtherEngine(t)
			e.merge(byPosition, nil, []int64{1, 2})
			path := locate(e)
			whole, err := os.ReadFile(path)
			must(t, err)
			marker := whole[len(whole)-16:] // ends the header and each block
			must(t, os.WriteFile(path, whole[:bytes.Index(whole, marker)+len(marker)], 0o600))
			_, err = load(t, e.at).Files(t.Context(), 0)
			if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "restore the complete file") {
				t.Fatalf("got the error %v", err)
			}
			must(t, os.WriteFile(path, whole, 0o600))
			if files, err := load(t, e.at).Files(t.Context(), 0); err != nil || len(files) != 1 {
				t.Errorf("the restored table has %d files: %v", len(files), err)
			}
		})
	}
}

// A list that has lost its last blocks is a valid list of fewer manifests.
func TestListWithoutItsLastManifest(t *testing.T) {
	for kind, change := range map[string]func(*otherEngine){
		"data":   func(e *otherEngine) { e.merge(nil, nil, []int64{4}) },
		"delete": func(e *otherEngine) { e.merge(byPosition, []int64{1}, nil); e.merge(byPosition, []int64{2}, nil) },
	} {
		t.Run(kind, func(t *testing.T) {
			e := newOtherEngine(t)
			e.merge(nil, nil, []int64{1, 2, 3})
			change(e)
			s := e.table.CurrentSnapshot()
			path := strings.TrimPrefix(s.ManifestList, "file://")
			whole, err := os.ReadFile(path)
			must(t, err)
			manifests, err := ice.ReadManifestList(bytes.NewReader(whole))
			must(t, err)
			// Iceberg's Java library lists the manifests of delete files last.
			slices.SortStableFunc(manifests, func(a, b ice.ManifestFile) int {
				return cmp.Compare(a.ManifestContent(), b.ManifestContent())
			})
			var cut bytes.Buffer
			must(t, ice.WriteManifestList(2, &cut, s.SnapshotID, s.ParentSnapshotID, &s.SequenceNumber, 0,
				manifests[:len(manifests)-1]))
			must(t, os.WriteFile(path, cut.Bytes(), 0o600))
			_, err = load(t, e.at).Files(t.Context(), 0)
			expectInvalid(t, err, "1 of the 2 "+kind+" files of its snapshot: restore the complete file")
			must(t, os.WriteFile(path, whole, 0o600))
			expect(t, e.at, e.current()...)
		})
	}
}

// A writer has not counted the files that it has removed, and later snapshots inherit its totals.
func TestWrongTotalsAreNoTruncation(t *testing.T) {
	e := newOtherEngine(t)
	e.merge(nil, nil, []int64{1})
	e.merge(nil, nil, []int64{2})
	e.merge(byCopy, []int64{1}, nil)
	wrong := *e.table.CurrentSnapshot()
	wrong.SequenceNumber = e.table.NextSequence()
	wrong.Summary = &table.Summary{Operation: table.OpDelete,
		Properties: ice.Properties{"total-data-files": "2", "total-delete-files": "7"}}
	e.rollBack(*wrong.ParentSnapshotID)
	delete(e.rows, 1)
	must(t, e.table.Update(t.Context(), nil, []table.Update{table.NewRemoveSnapshotsUpdate([]int64{wrong.SnapshotID}, false)}))
	must(t, e.table.Update(t.Context(), nil, []table.Update{table.NewAddSnapshotUpdate(&wrong),
		table.NewSetSnapshotRefUpdate(table.MainBranch, wrong.SnapshotID, table.BranchRef, 0, 0, 0)}))
	expect(t, e.at, e.current()...)
	e.merge(nil, nil, []int64{3})
	expect(t, e.at, e.current()...)
	e.expire()
	expect(t, e.at, e.current()...)
}
