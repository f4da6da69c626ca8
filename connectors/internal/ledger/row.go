package ledger

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// Value is a value of a column, in a form that the connector chooses.
type Value struct {
	Null   bool
	Number uint64
	Text   string
}

// Row has a value for each column of a Table.
type Row = []Value

// Detach makes a row independent of the memory in which its texts were read. It returns their size.
func Detach(row Row) (bytes int) {
	for i := range row {
		bytes += len(row[i].Text)
	}
	var b strings.Builder
	b.Grow(bytes)
	for i := range row {
		b.WriteString(row[i].Text)
		row[i].Text = b.String()[b.Len()-len(row[i].Text):]
	}
	return bytes
}

// Column is a column of a Table.
type Column struct {
	Name   string
	Stored bool // the ledger keeps its values
	// Identity appends a form of a non-null value that is equal only for the same value, whether that has come
	// from a query or the log. If it is nil, each value has only one form.
	Identity func(dst []byte, v Value) []byte
}

// Table describes the rows of a table. If it has a stored column, its key must be stored too.
type Table struct {
	Columns []Column
	Key     []int
	// Multiset means that the ledger numbers the rows, because the table has no key. Either all of its columns
	// are stored, or none.
	Multiset bool

	tags   []uint64 // by column
	byTag  []int    // the columns in the order of their tags
	stores bool
}

// tagBytes makes a collision among the 1,600 columns of the widest table as rare as one in a hundred million.
const tagBytes = 6

func (t *Table) init() {
	t.tags, t.byTag = nil, nil
	for i, c := range t.Columns {
		t.tags = append(t.tags, xxh3.HashString(c.Name)&(1<<(8*tagBytes)-1))
		t.byTag = append(t.byTag, i)
		t.stores = t.stores || c.Stored
	}
	slices.SortFunc(t.byTag, func(a, b int) int { return cmp.Compare(t.tags[a], t.tags[b]) })
}

func appendTag(dst []byte, tag uint64) []byte {
	return binary.LittleEndian.AppendUint64(dst, tag)[:len(dst)+tagBytes]
}

func appendValue(dst []byte, v Value) []byte {
	dst = binary.AppendUvarint(dst, v.Number)
	return append(binary.AppendUvarint(dst, uint64(len(v.Text))), v.Text...)
}

// encode appends the non-null values of a row, each after its tag, in the order of the tags.
func (t *Table) encode(dst []byte, row Row, onlyStored bool) []byte {
	for _, c := range t.byTag {
		if !row[c].Null && (t.Columns[c].Stored || !onlyStored) {
			dst = appendValue(appendTag(dst, t.tags[c]), row[c])
		}
	}
	return dst
}

// decode is the inverse of encode. It skips the columns that the table no longer has.
func (t *Table) decode(encoded []byte) Row {
	row := make(Row, len(t.Columns))
	for c := range row {
		row[c].Null = true
	}
	for columns := t.byTag; len(encoded) > 0; {
		var tagged [8]byte
		copy(tagged[:], encoded[:tagBytes])
		tag := binary.LittleEndian.Uint64(tagged[:])
		encoded = encoded[tagBytes:]
		number := readUvarint(&encoded)
		text := readBytes(&encoded)
		for len(columns) > 0 && t.tags[columns[0]] < tag {
			columns = columns[1:]
		}
		if len(columns) > 0 && t.tags[columns[0]] == tag {
			row[columns[0]] = Value{Number: number, Text: string(text)}
		}
	}
	return row
}

func readUvarint(b *[]byte) uint64 {
	n, width := binary.Uvarint(*b)
	*b = (*b)[width:]
	return n
}

func readBytes(b *[]byte) []byte {
	n := readUvarint(b)
	field := (*b)[:n]
	*b = (*b)[n:]
	return field
}

// appendDelimited appends the form of a value, after its length.
func appendDelimited(dst []byte, form func([]byte, Value) []byte, v Value) []byte {
	if form == nil {
		return appendValue(dst, v)
	}
	start := len(dst)
	dst = form(dst, v)
	var length [binary.MaxVarintLen64]byte
	return slices.Insert(dst, start, binary.AppendUvarint(length[:0], uint64(len(dst)-start))...)
}

// Identify returns a string that is equal for two rows exactly if they have the same key or, in a Multiset,
// the same values.
func (t *Table) Identify(row Row) string { return string(t.appendIdentity(nil, row)) }

func (t *Table) appendIdentity(dst []byte, row Row) []byte {
	if !t.Multiset {
		for _, c := range t.Key {
			dst = appendDelimited(dst, t.Columns[c].Identity, row[c])
		}
		return dst
	}
	start := len(dst)
	for _, c := range t.byTag {
		if !row[c].Null {
			dst = appendDelimited(appendTag(dst, t.tags[c]), t.Columns[c].Identity, row[c])
		}
	}
	digest := xxh3.Hash128(dst[start:]).Bytes()
	return append(dst[:start], digest[:]...)
}
