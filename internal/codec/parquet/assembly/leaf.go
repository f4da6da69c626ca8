package assembly

import (
	"cmp"
	"errors"

	"github.com/apache/arrow-go/v18/parquet/file"
)

// blockSize is the number of levels that are decoded at a time.
const blockSize = 1024

// leaf reads whole rows from one column chunk. A row may span blocks and pages.
type leaf struct {
	levels
	chunk  file.ColumnChunkReader
	values decoder

	block struct {
		repetitions, definitions [blockSize]int16
		at, end                  int  // unread levels
		dense                    bool // every level has a value
	}

	// The result of the last advance.
	repetitions, definitions []int16
	gaps                     bool // some level may lack a value
	out                      buffer
}

// advance consumes up to n rows. If keep is set, it buffers their levels and values.
func (l *leaf) advance(n int, keep bool) error {
	l.repetitions, l.definitions, l.gaps = l.repetitions[:0], l.definitions[:0], false
	l.out.start()
	// The end of a repeated row shows only at the start of the next row.
	for b := &l.block; n > 0 || l.repetition > 0; {
		if b.at == b.end {
			if err := l.decodeBlock(); err != nil || b.end == 0 {
				return err
			}
		}
		count, rows := l.span(n)
		repetitions, definitions := b.repetitions[b.at:][:count], b.definitions[b.at:][:count]
		if keep {
			l.keep(repetitions, definitions)
		} else {
			l.values.skip(l.countValues(definitions))
		}
		b.at += count
		n -= rows
		if b.at < b.end {
			break
		}
	}
	return nil
}

func (l *leaf) decodeBlock() error {
	b := &l.block
	count, values, err := l.values.decode(b.repetitions[:], b.definitions[:])
	if err = cmp.Or(err, l.chunk.Err()); err != nil {
		return err
	}
	b.at, b.end, b.dense = 0, count, count == values
	if !b.dense && values != l.countValues(b.definitions[:count]) {
		return errors.New("a page is truncated")
	}
	return nil
}

// span returns the longest prefix of the unread levels that starts at most n rows.
func (l *leaf) span(n int) (count, rows int) {
	unread := l.block.repetitions[l.block.at:l.block.end]
	if l.repetition == 0 {
		return min(n, len(unread)), min(n, len(unread))
	}
	for i, r := range unread {
		if r == 0 {
			if rows == n {
				return i, rows
			}
			rows++
		}
	}
	return len(unread), rows
}

func (l *leaf) countValues(definitions []int16) (n int) {
	for _, d := range definitions {
		if d >= l.defined {
			n++
		}
	}
	return n
}

// keep buffers levels and their values. Nulls get a placeholder, but empty lists do not.
func (l *leaf) keep(repetitions, definitions []int16) {
	const levelBytes, offsetBytes = 4, 4
	l.out.charge(len(definitions) * (levelBytes + max(offsetBytes, l.out.width)))
	l.repetitions, l.definitions = append(l.repetitions, repetitions...), append(l.definitions, definitions...)
	if l.block.dense {
		l.values.emit(len(definitions))
		return
	}
	l.gaps = true
	run := 0
	for _, d := range definitions {
		if d >= l.defined {
			run++
		} else if d >= l.slot {
			if run > 0 {
				l.values.emit(run)
			}
			l.out.appendNull()
			run = 0
		}
	}
	l.values.emit(run)
}
