package connectors

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/apache/arrow-go/v18/arrow"
)

// Table is the table side of a lookup join: either a WholeTable or a KeyedTable.
type Table interface {
	// Describe returns the table's columns, and is called at every start of the job. Version
	// identifies the content, and is empty if the content may change between lookups.
	Describe(context.Context, DescribeRequest) (columns *arrow.Schema, version string, err error)
}

// DefaultTableBytes is the WholeTable.MaxBytes of a job that sets no limit.
const DefaultTableBytes = 256 << 20

// WholeTable is a Table that is cached in memory in full. Each process loads it at the first
// lookup, and shares it among its lanes.
type WholeTable struct {
	Source   Source // all splits must be bounded
	MaxBytes int64  // memory limit for the columns that the job uses
}

// Describe implements Table.
func (t WholeTable) Describe(ctx context.Context, req DescribeRequest) (*arrow.Schema, string, error) {
	columns, _, version, err := t.Splits(ctx, req)
	return columns, version, err
}

// Splits returns the columns and splits of the source, and the version of its content.
func (t WholeTable) Splits(ctx context.Context, req DescribeRequest) (*arrow.Schema, []Split, string, error) {
	if t.Source == nil {
		return nil, nil, "", errors.New("the table has no source")
	}
	req.Lookup = true
	columns, splits, err := t.Source.Describe(ctx, req)
	if err != nil {
		return nil, nil, "", err
	}
	h := fnv.New128a()
	for _, s := range splits {
		if !s.Bounded {
			return nil, nil, "", fmt.Errorf("split %q never ends, so the table cannot be loaded: join it as a "+
				"stream, without FOR SYSTEM_TIME AS OF", s.ID)
		}
		fmt.Fprintf(h, "%q %q ", s.ID, s.Version)
	}
	return columns, splits, fmt.Sprintf("%x", h.Sum(nil)), nil
}

// KeyedTable is a Table that is queried by key, such as a database or a service.
type KeyedTable interface {
	Table
	// Find returns the rows for the given keys.
	//
	// All lanes of a process call Find concurrently, and block on it. Find should retry transient
	// failures itself, because an error restarts the lanes from the last checkpoint.
	Find(context.Context, FindRequest) (Found, error)
}

// Found is the result of KeyedTable.Find.
type Found struct {
	Rows arrow.RecordBatch // the caller releases it
	Of   []int32           // by row: the index of its key, in ascending order
	// Bad maps the index of each key that cannot be looked up to the reason. Input rows with such a
	// key become dead letters.
	Bad map[int32]string
}
