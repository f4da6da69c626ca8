package columnwriter

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// column builds one column chunk.
type column struct {
	leaf   *schema.Column
	values encoder

	page       page
	dictionary dictionary  // nil if unsupported for the type, or abandoned for this chunk
	full       bool        // dictionary encoding has stopped, so later pages are PLAIN
	from       translation // translation of the last input dictionary
	known      int         // dictionary entries that finished pages may refer to
	knownBytes int         // size of these entries

	done                   uncleared.Chunks // finished pages
	size                   int64            // uncompressed size of the finished pages
	plainPages, indexPages int32            // number of PLAIN and dictionary-encoded pages
	rows, nulls            int64
}

// start creates the dictionary before the first value of a chunk.
func (c *column) start() {
	if c.rows == 0 && c.page.rows == 0 {
		c.dictionary = c.values.dictionary()
	}
}

func (c *column) add(a arrow.Array, w *workspace) error {
	if c.leaf.MaxDefinitionLevel() == 0 && a.NullN() > 0 {
		return errors.New("it has nulls, but is not nullable")
	}
	c.start()
	if d, ok := a.(*array.Dictionary); ok {
		return c.addDictionary(d, w)
	}
	if c.page.hasIndices {
		c.finish(w)
	}
	for at := 0; at < a.Len(); {
		n := c.values.fit(a, at, min(a.Len()-at, pageRows-c.page.rows), pageBytes-c.page.size())
		if n == 0 && c.page.rows == 0 {
			n = 1 // an oversized value gets its own page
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

// finish encodes the current page and starts a new page.
func (c *column) finish(w *workspace) {
	p := &c.page
	if p.rows == 0 {
		return
	}
	if n := p.rows - p.nulls; p.hasIndices && n > 0 {
		c.writeIndices(w, arrow.GetData[uint32](p.plain())[:n])
	} else if !c.tryDictionary(w) {
		c.values.updateStats(p.plain())
		p.buf = c.values.seal(p.buf)
		c.write(w, p.buf, parquet.Encodings.Plain)
		c.plainPages++
	}
	c.rows, c.nulls = c.rows+int64(p.rows), c.nulls+int64(p.nulls)
	p.reset()
}

// tryDictionary writes the page dictionary-encoded, or returns false if it must be PLAIN. An
// all-null page is always PLAIN, because an empty dictionary page is never written.
func (c *column) tryDictionary(w *workspace) bool {
	n := c.page.rows - c.page.nulls
	if c.dictionary == nil || c.full || n == 0 {
		return false
	}
	w.indices = slices.Grow(w.indices[:0], n)[:n]
	if !c.dictionary.encode(c.page.plain(), w.indices) {
		c.full = true
	} else if c.indexPages == 0 && c.dictionary.len() > n-n/4 {
		c.full = true // most values are distinct
	}
	if c.full {
		if c.indexPages == 0 {
			c.dictionary.release()
			c.dictionary = nil
		}
		return false
	}
	c.writeIndices(w, w.indices)
	return true
}

// writeIndices writes a dictionary-encoded page. Only new dictionary entries can change min and
// max.
func (c *column) writeIndices(w *workspace, indices []uint32) {
	all := c.dictionary.plain()
	c.values.updateStats(all[c.knownBytes:])
	c.known, c.knownBytes = c.dictionary.len(), len(all)
	w.packed = appendIndices(w.packed[:headroom], indices, c.known)
	c.write(w, w.packed, parquet.Encodings.RLEDict)
	c.indexPages++
}

// write compresses and buffers a page. The values start at data[headroom].
func (c *column) write(w *workspace, data []byte, e parquet.Encoding) {
	from := headroom
	if p := &c.page; len(p.definitions) > 0 {
		w.nested = appendLevels(w.nested[:0], p.repetitions, c.leaf.MaxRepetitionLevel())
		w.nested = appendLevels(w.nested, p.definitions, c.leaf.MaxDefinitionLevel())
		w.nested = append(w.nested, data[headroom:]...)
		data, from = w.nested, 0
	} else if c.leaf.MaxDefinitionLevel() > 0 {
		from = c.page.levels(data)
	}
	w.compress(data[from:], e == parquet.Encodings.Plain)
	w.header = appendDataHeader(w.header[:0], len(data)-from, len(w.compressed), c.page.rows, e)
	_, _ = c.done.Write(w.header) // cannot fail
	_, _ = c.done.Write(w.compressed)
	c.size += int64(len(w.header) + len(data) - from)
}

// end writes the column chunk and its metadata.
func (c *column) end(to *output, w *workspace, chunk *metadata.ColumnChunkMetaDataBuilder) error {
	c.finish(w)
	info := metadata.ChunkMetaInfo{NumValues: c.rows, IndexPageOffset: -1}
	from := to.at
	stats := metadata.EncodingStats{DataEncodingStats: map[parquet.Encoding]int32{}}
	// The dictionary page must precede the data pages, but is only complete now.
	if c.known > 0 {
		info.DictPageOffset = from
		if err := c.writeDictionary(to, w); err != nil {
			return err
		}
		stats.DictEncodingStats = map[parquet.Encoding]int32{parquet.Encodings.Plain: 1}
		stats.DataEncodingStats[parquet.Encodings.RLEDict] = c.indexPages
	}
	if c.plainPages > 0 {
		stats.DataEncodingStats[parquet.Encodings.Plain] = c.plainPages
	}
	info.DataPageOffset = to.at
	if err := to.keep(c.done.List()); err != nil {
		return err
	}
	info.CompressedSize, info.UncompressedSize = to.at-from, c.size
	limits := metadata.EncodedStatistics{Signed: c.leaf.SortOrder() == schema.SortSIGNED}
	limits.SetNullCount(c.nulls)
	if minimum, maximum, ok := c.values.stats(); ok {
		limits.SetMin(minimum).SetMax(maximum)
	}
	limits.ApplyStatSizeLimits(int(parquet.DefaultMaxStatsSize))
	chunk.SetStats(limits)
	if err := chunk.Finish(info, c.known > 0, c.known > 0 && c.plainPages > 0, stats); err != nil {
		return err
	}
	// arrow-go lists the encodings in map order. Sort them to keep the output deterministic.
	if s := chunk.Contents().MetaData.EncodingStats; len(s) == 3 && s[1].Encoding > s[2].Encoding {
		s[1], s[2] = s[2], s[1]
	}
	return nil
}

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

// release returns the buffers to their pools and resets the column for the next row group.
func (c *column) release() {
	if c.dictionary != nil {
		c.dictionary.release()
	}
	c.from.release()
	c.page.release()
	c.values.reset()
	*c = column{leaf: c.leaf, values: c.values}
}
