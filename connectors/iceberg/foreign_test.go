package iceberg

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
)

// appendWithArrow commits rows, given as a JSON array, in a file that Sabot's writer has not
// produced.
func appendWithArrow(t *testing.T, at Table, handle *lake.Table, rows string) {
	t.Helper()
	columns, err := table.SchemaToArrowSchema(handle.CurrentSchema(), nil, true, false)
	must(t, err)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, columns, strings.NewReader(rows))
	must(t, err)
	defer batch.Release()
	file, err := os.CreateTemp(at.URL, "*.parquet")
	must(t, err)
	w, err := pqarrow.NewFileWriter(columns, file, nil, pqarrow.DefaultWriterProps())
	must(t, err)
	must(t, errors.Join(w.Write(batch), w.Close())) // which closes the file
	commitFiles(t, handle, describeFile(t, ice.EntryContentData, file.Name(), ice.ParquetFile, batch.NumRows()).Build())
}

// Spark's add_files imports Parquet files as they are, with times in the deprecated type INT96.
func TestImportedTimesInInt96(t *testing.T) {
	at, handle := newTable(t, "until timestamp")
	body, err := os.ReadFile("../file/testdata/pyarrow/spark.parquet")
	must(t, err)
	location := at.URL + "/imported.parquet"
	must(t, os.WriteFile(location, body, 0o600))
	commitFiles(t, handle, describeFile(t, ice.EntryContentData, location, ice.ParquetFile, 3).Build())
	alter(t, at, setProperty(table.DefaultNameMappingKey, `[{"field-id": 1, "names": ["until"]}]`))
	expect(t, at, "9999-12-31T00:00:00", "~", "0001-01-01T00:00:00")
}

// An imported file has no field IDs, so the sink must find its keys through the name mapping.
func TestUpsertOverAnImportedFile(t *testing.T) {
	at, handle := newTable(t, "k int64; v int64")
	columns := schemaOf(t, "v int64; k int64")
	file, err := os.Create(at.URL + "/imported.parquet")
	must(t, err)
	w, err := parquet.NewWriter(file, columns)
	must(t, err)
	must(t, errors.Join(w.Write(batchOf(t, columns, "2|1", "1|2")), w.Close(), file.Close()))
	commitFiles(t, handle, describeFile(t, ice.EntryContentData, file.Name(), ice.ParquetFile, 2).Build())
	alter(t, at, setProperty(table.DefaultNameMappingKey,
		`[{"field-id": 1, "names": ["k"]}, {"field-id": 2, "names": ["v"]}]`))

	r := &sinkRun{Sink: &Sink{Table: at, Key: []string{"k"}}, t: t, rows: schemaOf(t, "k int64; v int64")}
	defer r.Close()
	must(t, r.start())
	must(t, r.write("1|5"))
	expect(t, at, "1|5", "2|1")
}

// In the write-audit-publish pattern, commits go to a branch, to which main later moves.
func TestSourcesFollowAFastForward(t *testing.T) {
	e := newOtherEngine(t)
	e.merge(nil, nil, []int64{1})
	published := e.table.CurrentSnapshot().SnapshotID
	appends := follow(t, Source{Table: e.at}, e.current()[0])
	changes := newReplica(e, "k")
	changes.catchUp(allChunks)

	// The engine can commit only to main, so main is reset before the sources look again.
	e.merge(nil, nil, []int64{2})
	e.merge(nil, nil, []int64{3})
	staged := e.table.CurrentSnapshot().SnapshotID
	branch := table.NewSetSnapshotRefUpdate("staging", staged, table.BranchRef, 0, 0, 0)
	must(t, e.table.Update(t.Context(), nil, []table.Update{branch}))
	e.rollBack(published)
	appends.poll("")
	changes.expectOps("map[]")

	e.rollBack(staged) // this moves main forward, without a new snapshot
	appends.poll(strings.Join(e.current()[1:], " "))
	changes.catchUp(allChunks)

	e.merge(nil, nil, []int64{4})
	appends.poll(e.current()[3])
	changes.catchUp(allChunks)
}

func TestTypesOfFormat3(t *testing.T) {
	at, handle := newTable(t, "k int64")
	appendRows(t, handle, "1")
	alter(t, at, table.NewUpgradeFormatVersionUpdate(3))
	fields := append(handle.CurrentSchema().Fields(),
		ice.NestedField{ID: 8, Name: "exact", Type: ice.PrimitiveTypes.TimestampTzNs})
	setFields(t, load(t, at), fields...)
	expect(t, at, "1|~")

	// A variant cannot be read, but does not keep a source from reading the other columns.
	setFields(t, load(t, at), append(fields, ice.NestedField{ID: 9, Name: "anything", Type: ice.VariantType{}})...)
	source := Source{Table: at, Columns: []string{"k"}}
	schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{})
	must(t, err)
	if got := readSplits(t, source, schema, splits); !slices.Equal(got, []string{"1"}) {
		t.Errorf("got the rows %q, want 1", got)
	}
}

func TestCompactionKeepsColumnsThatTheSinkLacks(t *testing.T) {
	schema := schemaOf(t, "k int64")
	at, handle := newTable(t, "k int64")
	setFields(t, handle, handle.CurrentSchema().Field(0),
		ice.NestedField{ID: 7, Name: "tag", Type: ice.FixedTypeOf(2)},
		ice.NestedField{ID: 8, Name: "closes", Type: ice.PrimitiveTypes.Time},
		ice.NestedField{ID: 9, Name: "fee", Type: ice.DecimalTypeOf(6, 2)})
	want := []string{"-1|~|~|~"}
	for k := range filesPerMerge {
		appendWithArrow(t, at, handle, fmt.Sprintf(`[{"k": %d, "tag": "aGk=", "closes": "18:45:00", "fee": "-0.75"}]`, k))
		want = append(want, fmt.Sprintf("%d|aGk=|18:45:00|-0.75", k))
	}
	publish(t, ready(t, &Sink{Table: at, Maintain: new(true)}, schema), 1, schema, "-1")
	if n := len(filesOf(t, at)); n >= filesPerMerge {
		t.Fatalf("the table still has %d files", n)
	}
	expect(t, at, want...)
}

// Older files keep a partition spec that refers to the dropped column.
func TestUpsertAfterAPartitionColumnIsDropped(t *testing.T) {
	e := newOtherEngine(t, "p")
	e.commit(lake.Change{Added: e.write([]storedRow{{k: 1, v: 1}, {k: 2, v: 1}})})
	unpartitioned := ice.NewPartitionSpecID(1)
	alter(t, e.at, table.NewAddPartitionSpecUpdate(&unpartitioned, false), table.NewSetDefaultSpecUpdate(-1))
	setFields(t, load(t, e.at), e.table.CurrentSchema().Fields()[:2]...)

	r := &sinkRun{Sink: &Sink{Table: e.at, Key: []string{"k"}}, t: t, rows: schemaOf(t, "k int64; v int64")}
	defer r.Close()
	must(t, r.start())
	must(t, r.write("1|5"))
	expect(t, e.at, "1|5", "2|1")
}
