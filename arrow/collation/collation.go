package collation

import (
	"bytes"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
)

// Collation is a total order of strings. It is immutable and safe for concurrent use.
type Collation struct {
	name string
}

var (
	byteOrder = &Collation{name: "C"}
	icuRoot   = &Collation{name: "en-US-x-icu"}
	glibcRoot = &Collation{name: "en_US.utf8"}
)

// Named returns the collation that has this name in Postgres. Names of the same order give the same
// pointer. It returns an error for a collation whose order this package cannot match.
func Named(name string) (*Collation, error) {
	switch name {
	case "C", "POSIX", "ucs_basic", "C.UTF-8", "C.utf8", "pg_c_utf8":
		return byteOrder, nil
	case "en-US-x-icu", "en-x-icu", "und-x-icu", "unicode":
		return icuRoot, nil
	case "en_US", "en_US.utf8", "en_US.UTF-8":
		return glibcRoot, nil
	}
	return nil, fmt.Errorf(`the collation %q is not supported: write COLLATE "C" to order by bytes`, name)
}

// Name returns the canonical name, which Named accepts: "C" for the order of bytes.
func (c *Collation) Name() string { return c.name }

var collators = sync.Pool{New: func() any { return collate.New(language.Und) }}

// AppendKey appends the sort key of s to dst. Keys compare with bytes.Compare as their strings do
// with Compare, and are equal only for equal strings.
func (c *Collation) AppendKey(dst []byte, s string) []byte {
	if c != byteOrder {
		collator := collators.Get().(*collate.Collator)
		defer collators.Put(collator)
		dst = append(append(dst, collator.KeyFromString(new(collate.Buffer), s)...), 0)
	}
	return append(dst, s...)
}

// Compare returns -1, 0 or +1 as a sorts before b, equals it or sorts after it.
func (c *Collation) Compare(a, b string) int {
	if c == byteOrder {
		return strings.Compare(a, b)
	}
	return bytes.Compare(c.AppendKey(nil, a), c.AppendKey(nil, b))
}
