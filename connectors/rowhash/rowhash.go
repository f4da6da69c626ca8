package rowhash

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Source is a result of connectors.Database.Mirrored that can be verified.
type Source interface {
	// OpenChecksums connects to the server. Described is the schema that the job has recorded. If
	// the table no longer has those columns, the error wraps connectors.ErrReplan. The reader must
	// not outlive the context.
	OpenChecksums(ctx context.Context, env connectors.Env, described *arrow.Schema, t Table) (Reader, error)
}

// Reader queries a table of a Source. Its queries are short, take no row locks, and share no
// snapshot. It splits a table without ranges into several queries. It is not safe for concurrent
// use.
type Reader interface {
	// AppendRow appends the bytes that the server hashes for some columns of a row. It does no I/O.
	AppendRow(dst []byte, row Row, columns []int) []byte
	// Bound returns the Range.Last with which a range gets about n rows, or nil if fewer follow.
	Bound(ctx context.Context, after *types.Value, n int64) (*types.Value, error)
	// Sums groups the selected rows by the first bits of their locators. It may visit a prefix
	// several times, with sums that the caller must add.
	Sums(ctx context.Context, s Selection, bits int, visit func(prefix uint64, sum Sum)) error
	// Rows visits the selected rows. Their version is 0.
	Rows(ctx context.Context, s Selection, visit Visitor) error
	// Lookup visits the rows with the given keys, which have a valid value for each column of
	// Table.Key. It may also visit rows whose keys are only spelled differently.
	Lookup(ctx context.Context, keys []Row, visit Visitor) error
	Close()
}

// Destination is the sink of a mirrored table that can be verified.
type Destination interface {
	// ScanRows visits the published rows in any order, with null in the columns that the
	// destination lacks. It may skip the rows outside the ranges, which are sorted. It returns the
	// number of rows that it has read.
	//
	// It changes nothing, uses its own connections, and may run at the same time as Publish.
	ScanRows(ctx context.Context, t Table, ranges []Range, visit Visitor) (read int64, err error)
}

// JSONDestination is a Destination that may store its rows as JSON.
type JSONDestination interface {
	// StoresJSON reports whether it does. It then returns the JSON value null as a null.
	StoresJSON() bool
}

// Visitor receives a row, which is valid only during the call. The version of a row at a
// destination changes whenever the row is written, even with the same values.
type Visitor func(row Row, version uint64) error

// HashBits is the size of a hash. It fits the signed integers of all servers.
const HashBits = 60

// Hash returns the first HashBits of the SHA-256 of a result of Reader.AppendRow.
func Hash(row []byte) uint64 {
	sum := sha256.Sum256(row)
	return binary.BigEndian.Uint64(sum[:]) >> (64 - HashBits)
}

// Prefix returns the first bits of a hash.
func Prefix(hash uint64, bits int) uint64 { return hash >> (HashBits - bits) }

// Sum is the checksum of some rows.
type Sum struct {
	Rows int64
	Hash uint64 // the sum of their hashes, modulo 1<<HashBits
}

// Add returns the checksum of the rows of both sums.
func (s Sum) Add(other Sum) Sum {
	return Sum{s.Rows + other.Rows, (s.Hash + other.Hash) % (1 << HashBits)}
}

// Range restricts the first column of a key to the values above After, up to and including Last. A
// nil bound does not restrict it. Unless Table.HasRanges, both are nil.
type Range struct{ After, Last *types.Value }

// Selection selects the rows of a range whose locators begin with one of the prefixes.
type Selection struct {
	Range
	Bits     int // the length of the prefixes; 0 selects all rows of the range
	Prefixes []uint64
}
