package connectors

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/apache/arrow-go/v18/arrow"
)

// Table is a table that is not a stream. A job looks up rows in it by their key. It is either a
// WholeTable or a KeyedTable.
type Table interface {
	// Describe returns the columns of the table. It is called whenever the job starts. Version
	// identifies the content; it is empty if the same key may have other rows the next time.
	Describe(context.Context, Env) (columns *arrow.Schema, version string, err error)
}

// WholeTable is a Table that is held in memory. Each process reads it once, when a row is first looked
// up, and all lanes use it.
type WholeTable struct {
	Source   Source // all splits must be bounded
	MaxBytes int64  // limit of the columns that the job uses, in memory
}

// Describe implements Table.
func (t WholeTable) Describe(ctx context.Context, env Env) (*arrow.Schema, string, error) {
	columns, _, version, err := t.Splits(ctx, env)
	return columns, version, err
}

// Splits returns the columns and splits of the source, and the version of its content.
func (t WholeTable) Splits(ctx context.Context, env Env) (*arrow.Schema, []Split, string, error) {
	if t.Source == nil {
		return nil, nil, "", errors.New("the table has no source")
	}
	env.Lookup = true
	columns, splits, err := t.Source.Describe(ctx, env)
	if err != nil {
		return nil, nil, "", err
	}
	h := fnv.New128a()
	for _, s := range splits {
		if !s.Bounded {
			return nil, nil, "", fmt.Errorf("split %q never ends, so the table cannot be read whole: join it as a stream", s.ID)
		}
		fmt.Fprintf(h, "%q %q ", s.ID, s.Version)
	}
	return columns, splits, fmt.Sprintf("%x", h.Sum(nil)), nil
}

// KeyedTable is a Table that answers questions for keys, such as a database or a service.
type KeyedTable interface {
	Table
	// Find returns the rows of the given keys, which are distinct and not null. Keys has the columns
	// of the table that must be equal, and the result the given columns of the table.
	//
	// All lanes of a process call Find concurrently, and wait for its result. It should repeat
	// attempts that fail for a short time: an error makes the lanes start again from the last
	// checkpoint.
	Find(ctx context.Context, env Env, keys arrow.RecordBatch, columns *arrow.Schema) (Found, error)
}

// Found is the result of KeyedTable.Find.
type Found struct {
	Rows arrow.RecordBatch // the caller releases it
	Of   []int32           // by row: the index of its key, in ascending order
	// Bad has the keys that cannot be looked up, by index, with the reason. The rows that ask for them
	// become dead letters.
	Bad map[int32]string
}
