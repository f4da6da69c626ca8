package verify

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// limits bound the size of queries and the memory of a comparison.
type limits struct {
	partRows    int64 // in a range of the key, which one query reads
	splitBits   int   // a cell is divided into 1<<splitBits smaller cells
	splitCells  int   // that are divided at the same time
	leafRows    int64 // a cell with more rows is divided rather than fetched
	fetchRows   int64 // that are fetched at the same time
	candidates  int   // that are confirmed at the same time
	differences int   // with more, the comparison ends
}

var defaultLimits = limits{partRows: 100_000, splitBits: 6, splitCells: 4096, leafRows: 64, fetchRows: 100_000,
	candidates: 10_000, differences: connectors.MaxRepairKeys}

// errEnough ends a comparison that has found too many differences.
var errEnough = errors.New("too many differences")

// errSteady means that further samples are needless, because nothing has been written since the last catch-up.
var errSteady = errors.New("the source has not changed")

// comparison compares some ranges of one table.
type comparison struct {
	limits
	table        rowhash.Table
	source       rowhash.Reader
	destination  rowhash.Destination
	storesJSON   bool // see rowhash.JSONDestination
	keyMayBeNull bool // as for a view; the source then finds a key with nulls, too
	// catchUp waits until the destination has all earlier changes of the source. It returns a
	// *stoppedError if the job cannot be asked.
	catchUp func(context.Context) error
	// sleep pauses between two samples of the source. It may return errSteady.
	sleep func(context.Context, time.Duration) error

	parts   []rowhash.Range // consecutive
	pending []*candidate
	scratch []byte
	findings
}

// cell is the set of the rows of a part whose locators have a prefix.
type cell struct {
	part   int
	prefix uint64
}

func (a cell) compare(b cell) int { return cmp.Or(a.part-b.part, cmp.Compare(a.prefix, b.prefix)) }

// sums are the checksums of a cell.
type sums struct{ source, destination rowhash.Sum }

func (s sums) rows() int64 { return max(s.source.Rows, s.destination.Rows) }

// run compares about the given number of rows whose keys follow after, which may be nil. It returns
// the bound after which the next step begins, or nil at the end of the table. A table without
// ranges takes a single step.
func (c *comparison) run(ctx context.Context, after *types.Value, rows int64) (next *types.Value, err error) {
	c.parts = nil
	var cells []cell
	for next = after; len(cells) == 0 || (next != nil && rows > 0); rows -= c.partRows {
		part := rowhash.Range{After: next}
		if c.table.HasRanges() {
			if part.Last, err = c.source.Bound(ctx, next, min(rows, c.partRows)); err != nil {
				return nil, err
			}
		}
		cells = append(cells, cell{part: len(c.parts)})
		c.parts, next = append(c.parts, part), part.Last
	}
	if err = c.split(ctx, cells, 0, 0); err == nil {
		err = c.confirmPending(ctx)
	}
	if errors.Is(err, errEnough) {
		c.isTruncated = true
		return nil, nil
	}
	return next, err
}

// split finds the candidates in sorted cells whose prefixes have the given length, by comparing the
// sums for longer prefixes.
func (c *comparison) split(ctx context.Context, cells []cell, bits, longer int) error {
	all, err := c.sum(ctx, cells, bits, longer)
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(_ cell, s sums) bool { return s.source == s.destination })
	var small, large []cell
	var smallRows int64
	for _, x := range slices.SortedFunc(maps.Keys(all), cell.compare) {
		s := all[x]
		isOneSided := min(s.source.Rows, s.destination.Rows) == 0 && s.rows() <= c.fetchRows
		if s.rows() > c.leafRows && !isOneSided && longer < rowhash.HashBits {
			large = append(large, x)
			continue
		}
		small, smallRows = append(small, x), smallRows+s.rows()
		if smallRows >= c.fetchRows || len(small) >= c.splitCells {
			if err := c.fetch(ctx, small, longer); err != nil {
				return err
			}
			small, smallRows = nil, 0
		}
	}
	if err := c.fetch(ctx, small, longer); err != nil {
		return err
	}
	for some := range slices.Chunk(large, c.splitCells) {
		if err := c.split(ctx, some, longer, min(longer+c.splitBits, rowhash.HashBits)); err != nil {
			return err
		}
	}
	return nil
}

// sum returns the checksums of the smaller cells into which the given cells divide.
func (c *comparison) sum(ctx context.Context, cells []cell, bits, longer int) (map[cell]sums, error) {
	all := map[cell]sums{}
	err := c.eachSelection(cells, bits, func(part int, s rowhash.Selection) error {
		return c.source.Sums(ctx, s, longer, func(prefix uint64, sum rowhash.Sum) {
			x := cell{part, prefix}
			all[x] = sums{source: all[x].source.Add(sum)}
			if longer == 0 {
				c.rows += sum.Rows
			}
		})
	})
	if err != nil {
		return nil, err
	}
	columns, locator := c.table.All(), c.table.Locator()
	return all, c.scanCells(ctx, cells, bits, func(part int, row rowhash.Row) error {
		x := cell{part, c.prefixOf(row, locator, longer)}
		s := all[x]
		s.destination = s.destination.Add(rowhash.Sum{Rows: 1, Hash: c.prefixOf(row, columns, rowhash.HashBits)})
		all[x] = s
		return nil
	})
}

// fetch compares the rows of sorted cells, and adds a candidate for each row that differs.
func (c *comparison) fetch(ctx context.Context, cells []cell, bits int) error {
	if len(cells) == 0 {
		return nil
	}
	type balance struct {
		*candidate
		copies int // at the source, less those at the destination
	}
	unmatched, locator := map[digest]balance{}, c.table.Locator()
	count := func(row rowhash.Row, copies int) error {
		d := c.digestOf(row)
		b, ok := unmatched[d]
		if !ok {
			b.candidate = c.newCandidate(row, locator)
		}
		if b.copies += copies; b.copies == 0 {
			delete(unmatched, d)
			return nil
		}
		unmatched[d] = b
		if int64(len(unmatched)) > 8*max(c.fetchRows, c.leafRows) {
			return errors.New("the table has too many rows that no checksum tells apart, or grows too fast")
		}
		return nil
	}
	origins := map[string]origin{}
	err := c.eachSelection(cells, bits, func(part int, s rowhash.Selection) error {
		return c.source.Rows(ctx, s, func(row rowhash.Row, _ uint64) error {
			// Without a key, only its locator can find a row again.
			if len(c.table.Key) == 0 && !hasCell(cells, cell{part, c.prefixOf(row, locator, bits)}) {
				return errors.New("the table has no key, and values whose checksums Sabot cannot reproduce")
			}
			if len(c.table.Key) > 0 {
				id := c.idOf(row)
				origins[id] = origin{&s, origins[id].copies + 1}
			}
			c.fetched++
			return count(row, 1)
		})
	})
	if err == nil {
		err = c.scanCells(ctx, cells, bits, func(_ int, row rowhash.Row) error { return count(row, -1) })
	}
	if err != nil {
		return err
	}
	byID := map[string]*candidate{}
	for _, b := range unmatched {
		b.fetched = origins[b.id]
		byID[b.id] = b.candidate
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if err := c.suspect(ctx, byID[id]); err != nil {
			return err
		}
	}
	return nil
}

func hasCell(sorted []cell, x cell) bool {
	_, found := slices.BinarySearchFunc(sorted, x, cell.compare)
	return found
}

// prefixOf returns the first bits of the hash of some columns.
func (c *comparison) prefixOf(row rowhash.Row, columns []int, bits int) uint64 {
	if bits == 0 {
		return 0
	}
	c.scratch = c.source.AppendRow(c.scratch[:0], row, columns)
	return rowhash.Prefix(rowhash.Hash(c.scratch), bits)
}

// eachSelection calls use for each part that has some of the sorted cells.
func (c *comparison) eachSelection(cells []cell, bits int, use func(part int, s rowhash.Selection) error) error {
	for len(cells) > 0 {
		part := cells[0].part
		s := rowhash.Selection{Range: c.parts[part], Bits: bits}
		for ; len(cells) > 0 && cells[0].part == part; cells = cells[1:] {
			s.Prefixes = append(s.Prefixes, cells[0].prefix)
		}
		if err := use(part, s); err != nil {
			return err
		}
	}
	return nil
}

// scanCells visits the rows that the destination has in sorted cells.
func (c *comparison) scanCells(ctx context.Context, cells []cell, bits int,
	visit func(part int, row rowhash.Row) error) error {
	var ranges []rowhash.Range
	for i, x := range cells {
		if i > 0 && x.part <= cells[i-1].part+1 {
			ranges[len(ranges)-1].Last = c.parts[x.part].Last
		} else {
			ranges = append(ranges, c.parts[x.part])
		}
	}
	locator := c.table.Locator()
	return c.scan(ctx, ranges, func(row rowhash.Row, _ uint64) error {
		if part, ok := c.partOf(row); ok && hasCell(cells, cell{part, c.prefixOf(row, locator, bits)}) {
			return visit(part, row)
		}
		return nil
	})
}

func (c *comparison) scan(ctx context.Context, ranges []rowhash.Range, visit rowhash.Visitor) error {
	read, err := c.destination.ScanRows(ctx, c.table, ranges, visit)
	c.read, c.longestScan = c.read+read, max(c.longestScan, read)
	return err
}

// partOf returns the part of a row at the destination. A row without a valid key belongs to the end
// of the table.
func (c *comparison) partOf(row rowhash.Row) (part int, ok bool) {
	if !c.table.HasRanges() {
		return 0, true
	}
	t, key := c.table.Leading().Type, row[c.table.Key[0]]
	isOrdered := !key.Null && !key.Invalid
	if after := c.parts[0].After; isOrdered && after != nil && types.Compare(t, key.Value, *after) <= 0 {
		return 0, false
	}
	part = sort.Search(len(c.parts), func(i int) bool {
		last := c.parts[i].Last
		return last == nil || (isOrdered && types.Compare(t, key.Value, *last) <= 0)
	})
	return part, part < len(c.parts)
}
