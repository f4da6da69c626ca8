package verify

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

const (
	// shownBytes is the length above which a value is abbreviated.
	shownBytes = 64
	// maxRanges bounds the ranges in which a destination looks for candidates.
	maxRanges = 500
)

// digest identifies the values of a row.
type digest [16]byte

// candidate is a key whose rows have differed once. In a table without a key, it stands for all
// copies of a row.
type candidate struct {
	id      string
	key     rowhash.Row // nil without a key, and if it has a value that the source cannot have
	locator uint64      // only without a key
	fetched origin      // zero without a key
}

// origin says where the source has returned the rows with a key.
type origin struct {
	selection *rowhash.Selection // nil if it has returned none
	copies    int                // more than one if Sabot cannot tell their keys apart
}

// sighting describes the rows that one side has for a candidate.
type sighting struct {
	content
	version uint64    // the sum over all copies
	values  []*string // of one copy, abbreviated; nil for a null
}

// content is equal for two sightings of the same rows.
type content struct {
	copies int
	digest digest // of one copy
}

// text returns the text by which a cell is compared. It reports false for a null.
func (c *comparison) text(row rowhash.Row, column int) (string, bool) {
	if row[column].Null {
		return "", false
	}
	t := c.table.Columns[column].Type
	text := row[column].Text(t)
	return text, !c.storesJSON || !types.IsJSON(t) || text != "null"
}

// appendText appends a prefix-free encoding of a cell.
func (c *comparison) appendText(dst []byte, row rowhash.Row, column int) []byte {
	text, ok := c.text(row, column)
	if !ok {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(text))+1), text...)
}

func (c *comparison) digestOf(row rowhash.Row) digest {
	c.scratch = c.scratch[:0]
	for i := range row {
		c.scratch = c.appendText(c.scratch, row, i)
	}
	sum := sha256.Sum256(c.scratch)
	return digest(sum[:])
}

// idOf returns the id of the candidate to which a row belongs.
func (c *comparison) idOf(row rowhash.Row) string {
	if len(c.table.Key) == 0 {
		d := c.digestOf(row)
		return string(d[:])
	}
	c.scratch = c.scratch[:0]
	for _, column := range c.table.Key {
		c.scratch = c.appendText(c.scratch, row, column)
	}
	return string(c.scratch)
}

func (c *comparison) newCandidate(row rowhash.Row, locator []int) *candidate {
	x := &candidate{id: c.idOf(row)}
	if len(c.table.Key) == 0 {
		x.locator = c.prefixOf(row, locator, rowhash.HashBits)
	}
	for _, column := range c.table.Key {
		cell := row[column]
		if (cell.Null && !c.keyMayBeNull) || cell.Invalid {
			return &candidate{id: x.id}
		}
		cell.Bytes = strings.Clone(cell.Bytes)
		x.key = append(x.key, cell)
	}
	return x
}

// sightings has the sightings of one side, by the ids of their candidates.
type sightings map[string]*sighting

func newSightings(of []*candidate) sightings {
	all := make(sightings, len(of))
	for _, x := range of {
		all[x.id] = &sighting{}
	}
	return all
}

// collect returns a visitor that adds the rows of the candidates to their sightings, and ignores
// other rows.
func (c *comparison) collect(into sightings) rowhash.Visitor {
	return func(row rowhash.Row, version uint64) error {
		s := into[c.idOf(row)]
		if s == nil {
			return nil
		}
		s.copies, s.version = s.copies+1, s.version+version
		// The choice among the copies must not depend on their order.
		if d := c.digestOf(row); s.copies == 1 || string(d[:]) < string(s.digest[:]) {
			s.digest, s.values = d, make([]*string, len(row))
			for i := range row {
				if text, ok := c.text(row, i); ok {
					s.values[i] = new(abbreviate(text))
				}
			}
		}
		return nil
	}
}

// abbreviate returns a short copy of a string. Different strings have different results.
func abbreviate(text string) string {
	if len(text) <= shownBytes {
		return strings.Clone(text)
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s... (%d bytes, SHA-256 %x)", strings.ToValidUTF8(text[:shownBytes/2], ""), len(text), sum[:6])
}

// rangesOf returns a few sorted ranges that contain all candidates.
func (c *comparison) rangesOf(all []*candidate) (ranges []rowhash.Range) {
	isInNoRange := func(x *candidate) bool { return x.key == nil || x.key[0].Null }
	if !c.table.HasRanges() || slices.ContainsFunc(all, isInNoRange) {
		return []rowhash.Range{{}}
	}
	t := c.table.Leading().Type
	keys := make([]types.Value, len(all))
	for i, x := range all {
		keys[i] = x.key[0].Value
	}
	slices.SortFunc(keys, func(a, b types.Value) int { return types.Compare(t, a, b) })
	keys = slices.Compact(keys)
	for some := range slices.Chunk(keys, (len(keys)+maxRanges-1)/maxRanges) {
		r := rowhash.Range{Last: &some[len(some)-1]}
		first, _ := new(big.Int).SetString(types.Format(t, some[0]), 10) // a key with ranges is an integer
		// The least value of a type has no predecessor.
		if previous, ok := types.Parse(t, first.Sub(first, big.NewInt(1)).String()); ok {
			r.After = &previous
		}
		ranges = append(ranges, r)
	}
	return ranges
}
