package iceberg

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// Whoever writes the metadata of a table cannot make the job read, write or delete other files.
func TestFilesStayInTheTable(t *testing.T) {
	schema, elsewhere := schemaOf(t, "k int64"), t.TempDir()
	s := ready(t, &Sink{}, schema)
	publish(t, s, 1, schema, "1")
	private := copyOf(t, filesOf(t, s.Table)[0], ice.EntryContentData, elsewhere+"/a.parquet").Build()
	handle := load(t, s.Table)
	must(t, handle.Commit(t.Context(), lake.Change{Added: []ice.DataFile{private}}))
	for location, want := range map[string]string{
		private.FilePath(): "option locations",
		s.URL + "/../" + filepath.Base(elsewhere) + "/a.parquet": "option locations",
		s.URL + "2/a.parquet":                    "option locations",
		s.URL + "/a?endpoint=http://127.0.0.1:1": "question mark",
	} {
		_, opened := handle.Storage.Open(t.Context(), location, 0)
		_, scanned := handle.Storage.OpenForScan(t.Context(), location, 0)
		for _, err := range []error{opened, scanned} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s gives the error %v, want %q", location, err, want)
			}
		}
	}
	expect(t, Table{URL: s.URL, Locations: []string{elsewhere}}, "1", "1")

	s = ready(t, &Sink{KeepSnapshots: time.Nanosecond}, schema)
	publish(t, s, 1, schema, "1")
	alter(t, s.Table, table.NewSetStatisticsUpdate(table.StatisticsFile{
		SnapshotID: load(t, s.Table).CurrentSnapshot().SnapshotID, StatisticsPath: private.FilePath()}))
	publish(t, s, 2, schema, "2")
	if _, err := os.Stat(private.FilePath()); err != nil {
		t.Errorf("after the expiry of a snapshot that names it, the file has the error %v", err)
	}

	alter(t, s.Table, setProperty(table.WriteDataPathKey, elsewhere))
	err := s.Publish(t.Context(), connectors.NewOutput(output(3), batchOf(t, schema, "3")))
	if !strings.Contains(fmt.Sprint(err), "option locations") {
		t.Errorf("writing to another folder gives the error %v", err)
	}
}
