package columnwriter

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/sabot-stream/sabot/arrow/uncleared"
)

// column is a column of the current row group.
type column struct {
	name     string
	values   values
	optional bool

	page       page
	dictionary dictionary // nil: the type has none, or it did not pay in this row group
	full       bool       // the following pages are plain, although earlier ones refer to the dictionary
	from       source     // of the last dictionary that came as such
	known      int        // values of the dictionary that pages refer to
	knownBytes int        // their size

	done         uncleared.Chunks // finished pages
	size         int64            // of these pages before compression
	plain, coded int32            // number of these pages that have values, and indexes in the dictionary
	rows, nulls  int64
}

// add adds the rows of an array.
func (c *column) add(a arrow.Array, w *workspace) error {
	if !c.optional && a.NullN() > 0 {
		return errors.New("it has nulls, but its schema allows none")
	}
	if c.rows == 0 && c.page.rows == 0 {
		c.dictionary = c.values.dictionary()
	}
	if d, ok := a.(*array.Dictionary); ok {
		return c.addIndexes(d, w)
	}
	if c.page.coded {
		c.finish(w)
	}
	for at := 0; at < a.Len(); {
		n := c.values.fit(a, at, min(a.Len()-at, pageRows-c.page.rows), pageBytes-c.page.size())
		if n == 0 && c.page.rows == 0 {
			n = 1 // a value that is larger than a page gets one of its own
		}
		if n > 0 {
			c.page.add(a, at, n, c.values)
			at += n
		}
		if n == 0 || c.page.rows == pageRows {
			c.finish(w)
		}
	}
	return nil
}

// finish encodes the page, and begins another one.
func (c *column) finish(w *workspace) {
	p := &c.page
	if p.rows == 0 {
		return
	}
	if n := p.rows - p.nulls; p.coded && n > 0 {
		c.writeIndexes(w, valuesOf[uint32](p.plain())[:n])
	} else if !c.code(w) {
		c.values.note(p.plain())
		p.buf = c.values.seal(p.buf)
		c.write(w, p.buf, parquet.Encodings.Plain)
		c.plain++
	}
	c.rows, c.nulls = c.rows+int64(p.rows), c.nulls+int64(p.nulls)
	p.reset()
}

// code writes the page as indexes in the dictionary. It reports false if the page has to be plain. A page without
// values is always plain, because a dictionary without values would not be written.
func (c *column) code(w *workspace) bool {
	n := c.page.rows - c.page.nulls
	if c.dictionary == nil || c.full || n == 0 {
		return false
	}
	w.indexes = slices.Grow(w.indexes[:0], n)[:n]
	if !c.dictionary.code(c.page.plain(), w.indexes) {
		c.full = true
	} else if c.coded == 0 && c.dictionary.len() > n-n/4 {
		c.full = true // most values are different
	}
	if c.full {
		if c.coded == 0 {
			c.dictionary.release()
			c.dictionary = nil
		}
		return false
	}
	c.writeIndexes(w, w.indexes)
	return true
}

// writeIndexes writes a page of indexes in the dictionary.
func (c *column) writeIndexes(w *workspace, indexes []uint32) {
	all := c.dictionary.plain()
	c.values.note(all[c.knownBytes:])
	c.known, c.knownBytes = c.dictionary.len(), len(all)
	w.packed = appendIndexes(w.packed[:headroom], indexes, c.known)
	c.write(w, w.packed, parquet.Encodings.RLEDict)
	c.coded++
}

// write compresses the page and keeps it. Its values are in data, behind the headroom for the levels.
func (c *column) write(w *workspace, data []byte, e parquet.Encoding) {
	from := headroom
	if c.optional {
		from = c.page.levels(data)
	}
	w.compress(data[from:], e == parquet.Encodings.Plain)
	w.header = appendDataHeader(w.header[:0], len(data)-from, len(w.compressed), c.page.rows, e)
	_, _ = c.done.Write(w.header) // cannot fail
	_, _ = c.done.Write(w.compressed)
	c.size += int64(len(w.header) + len(data) - from)
}

// end writes the column chunk and its metadata.
func (c *column) end(to *output, w *workspace, chunk *metadata.ColumnChunkMetaDataBuilder, signed bool) error {
	c.finish(w)
	info := metadata.ChunkMetaInfo{NumValues: c.rows, IndexPageOffset: -1}
	from := to.at
	stats := metadata.EncodingStats{DataEncodingStats: map[parquet.Encoding]int32{}}
	if c.known > 0 {
		info.DictPageOffset = from
		if err := c.writeDictionary(to, w); err != nil {
			return err
		}
		stats.DictEncodingStats = map[parquet.Encoding]int32{parquet.Encodings.Plain: 1}
		stats.DataEncodingStats[parquet.Encodings.RLEDict] = c.coded
	}
	if c.plain > 0 {
		stats.DataEncodingStats[parquet.Encodings.Plain] = c.plain
	}
	info.DataPageOffset = to.at
	if err := to.keep(c.done.List()); err != nil {
		return err
	}
	info.CompressedSize, info.UncompressedSize = to.at-from, c.size
	limits := metadata.EncodedStatistics{Signed: signed}
	limits.SetNullCount(c.nulls)
	if least, most, ok := c.values.limits(); ok {
		limits.SetMin(least).SetMax(most)
	}
	limits.ApplyStatSizeLimits(int(parquet.DefaultMaxStatsSize))
	chunk.SetStats(limits)
	if err := chunk.Finish(info, c.known > 0, c.known > 0 && c.plain > 0, stats); err != nil {
		return err
	}
	// Arrow-go lists the encodings in the random order of a map. Equal rows must give equal files.
	if s := chunk.Contents().MetaData.EncodingStats; len(s) == 3 && s[1].Encoding > s[2].Encoding {
		s[1], s[2] = s[2], s[1]
	}
	return nil
}

// writeDictionary writes the dictionary page.
func (c *column) writeDictionary(to *output, w *workspace) error {
	plain := c.dictionary.plain()[:c.knownBytes]
	w.compress(plain, true)
	w.header = appendDictionaryHeader(w.header[:0], len(plain), len(w.compressed), c.known)
	c.size += int64(len(w.header) + len(plain))
	if _, err := to.Write(w.header); err != nil {
		return err
	}
	_, err := to.Write(w.compressed)
	return err
}

// release gives back the memory, and prepares the column for the next row group.
func (c *column) release() {
	if c.dictionary != nil {
		c.dictionary.release()
	}
	c.from.release()
	c.page.release()
	c.values.reset()
	*c = column{name: c.name, values: c.values, optional: c.optional}
}
