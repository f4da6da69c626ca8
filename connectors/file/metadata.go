package file

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/metadata"
)

// Metadata columns that a Source has if they are declared, or with Source.Metadata. Together, they order
// the rows of files whose names sort by time, as those of AWS DMS do.
const (
	FileColumn = "_file" // string: the file's path, or the object's URL without parameters
	RowColumn  = "_row"  // int64: counts the records of a file from 1, including bad ones
)

var metadataColumns = metadata.Columns{
	{Name: FileColumn, Type: types.String, Nullable: true},
	{Name: RowColumn, Type: types.Int64, Nullable: true},
}

// hasMetadata reports whether a name is one of the source's metadata columns.
func (s Source) hasMetadata(name string) bool {
	if !metadataColumns.Has(name) {
		return false
	}
	declared, _ := s.declaration() // Describe reports the error
	return s.Metadata || (declared != nil && declared.HasField(name))
}

// countedRows is the part of a position that has the number of rows before it. It is present only while the
// job reads RowColumn.
var countedRows = regexp.MustCompile(` rows (\d+)`)

// splitCount splits a position into the file reader's position and the number of rows before it.
func splitCount(path string, at connectors.Position) (connectors.Position, int64) {
	if m := countedRows.FindStringSubmatch(string(at)); m != nil {
		n, _ := strconv.ParseInt(m[1], 10, 64) // withCount has written it
		return connectors.Position(countedRows.ReplaceAllString(string(at), "")), n
	}
	// The job has begun to read the column in the middle of the file, so it has no earlier numbers.
	if row, err := rowPosition(path, at); err == nil {
		return at, row
	}
	if text, err := parseCursor(path, at); err == nil {
		return at, text.line - 1
	}
	return at, 0
}

// withCount is the inverse of splitCount.
func withCount(at connectors.Position, rows int64) connectors.Position {
	own, sum := splitChecksum(at)
	own += connectors.Position(fmt.Sprintf(" rows %d", rows))
	if sum != "" {
		own += connectors.Position(sumSeparator + sum)
	}
	return own
}

// numberedContext is the connectors.BadRecord.Context of a job that reads RowColumn.
type numberedContext struct {
	Row    int64           `json:"row"`
	Format json.RawMessage `json:"format"` // the context that the file's reader has set
}

// numberRecords numbers the records of a chunk, which follow the record last. It adds the numbers of bad
// records to their contexts, and returns those of the n rows, which the caller releases.
func numberRecords(last, n int64, bad []connectors.BadRecord) arrow.Array {
	b := array.NewInt64Builder(memory.DefaultAllocator)
	defer b.Release()
	b.Reserve(int(n))
	for i := range n + int64(len(bad)) {
		if len(bad) == 0 || bad[0].Row > b.Len()+1 {
			b.Append(last + 1 + i)
			continue
		}
		bad[0].Context, _ = json.Marshal(numberedContext{last + 1 + i, bad[0].Context}) // A context is valid JSON.
		bad = bad[1:]
	}
	return b.NewArray()
}
