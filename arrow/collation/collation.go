package collation

import (
	"bytes"
	"cmp"
	"strings"
	"sync"
)

// Collation is a total order of strings. It is immutable and safe for concurrent use.
type Collation struct {
	name  string
	table func() *table // of a linguistic order of Postgres
	mysql *mysqlRules   // if neither is set, the order is that of bytes
}

var (
	byteOrder = &Collation{name: "C"}
	// This has the same order, but Postgres knows the classes and cases of all characters in it.
	codePointOrder = &Collation{name: "C.utf8"}

	icuRoot   = &Collation{name: "en-US-x-icu", table: sync.OnceValue(func() *table { return loadTable(icuFile, icu) })}
	glibcRoot = &Collation{name: "en_US.utf8", table: sync.OnceValue(func() *table {
		return loadTable(glibcFile, glibc)
	})}
)

// Name returns the canonical name, which Named accepts.
func (c *Collation) Name() string { return c.name }

// IsByteOrder reports whether strings sort like their bytes.
func (c *Collation) IsByteOrder() bool { return c.table == nil && c.mysql == nil }

// AppendKey appends the sort key of s to dst. Keys compare with bytes.Compare as their strings do
// with Compare, and are equal only for equal strings. A key may contain any byte, and may be a prefix
// of another key. s need not be valid UTF-8.
func (c *Collation) AppendKey(dst []byte, s string) []byte {
	if c.mysql != nil {
		return c.mysql.appendKey(dst, s)
	}
	if c.table != nil {
		dst = c.table().appendLevels(dst, s)
	}
	return append(dst, s...)
}

// Compare returns -1, 0 or +1 as a sorts before b, equals it or sorts after it. In the orders of
// Postgres, it allocates only for long strings that have the same base letters.
func (c *Collation) Compare(a, b string) int {
	if c.IsByteOrder() || a == b {
		return strings.Compare(a, b)
	}
	if c.mysql != nil {
		return bytes.Compare(c.mysql.appendKey(nil, a), c.mysql.appendKey(nil, b))
	}
	t := c.table()

	// Most strings differ in an early letter, which needs no key.
	left := primaries{scanner: scanner{table: t, text: a}}
	right := primaries{scanner: scanner{table: t, text: b}}
	for {
		x, y := left.next(), right.next()
		if x != y {
			return cmp.Compare(x, y)
		}
		if x == 0 {
			break
		}
	}

	var leftKey, rightKey [256]byte
	order := bytes.Compare(t.appendLevels(leftKey[:0], a), t.appendLevels(rightKey[:0], b))
	return cmp.Or(order, strings.Compare(a, b))
}
