package changelog

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// spillFile holds the changes that do not fit in an upsertBuffer's memory, hash-partitioned by key.
// They cannot be emitted early, because an insert may overtake the retraction that it replaces.
// They need no checkpoint, because none outlives the barrier. The file is unlinked on creation, so
// it disappears with the process.
type spillFile struct {
	file   *os.File
	size   int64
	blocks [changePartitions][]*io.SectionReader
}

const changePartitions = 256

// changeBlock is the gob-encoded form of one partition's changes in one spill.
type changeBlock struct {
	Columns              []blockColumn
	Signs                []int8
	RowHashes, KeyHashes []uint64
	Keys                 [][]byte
}

type blockColumn struct {
	Ints         []int64
	Floats       []float64
	Bools, Valid []bool
	Strings      []string
}

// spill moves all changes from memory to the file. If no file can be created, they stay in memory.
func (c *upsertBuffer) spill() error {
	if c.file == nil {
		f, err := os.CreateTemp("", "sabot-changes-*")
		if err != nil {
			return nil
		}
		_ = os.Remove(f.Name()) // at worst the file stays behind
		c.file = &spillFile{file: f}
	}
	var partitions [changePartitions][]uint32
	for i, hash := range c.keyHashes {
		partitions[hash%changePartitions] = append(partitions[hash%changePartitions], uint32(i))
	}
	f := c.file
	var buf bytes.Buffer
	for p, changes := range partitions {
		if len(changes) == 0 {
			continue
		}
		if err := gob.NewEncoder(&buf).Encode(c.block(changes)); err != nil {
			return err
		}
		n, err := buf.WriteTo(f.file)
		if err != nil {
			return fmt.Errorf("buffer the changes of %q: %w; set TMPDIR to another folder, or raise --memory",
				c.name, err)
		}
		f.blocks[p], f.size = append(f.blocks[p], io.NewSectionReader(f.file, f.size, n)), f.size+n
	}
	c.reset()
	return nil
}

func (c *upsertBuffer) block(changes []uint32) changeBlock {
	b := changeBlock{
		Signs:     segment.Gather(nil, c.signs, changes),
		RowHashes: segment.Gather(nil, c.rowHashes, changes),
		KeyHashes: segment.Gather(nil, c.keyHashes, changes),
	}
	rows := rowstore.NewBuffer(c.rows.Schema())
	rows.Add(c.buffer.Cols, changes)
	for _, x := range rows.Cols {
		b.Columns = append(b.Columns, blockColumn{x.Ints, x.Floats, x.Bools, x.Valid, x.Strings})
	}
	for _, i := range changes {
		b.Keys = append(b.Keys, c.keys.At(int(i)))
	}
	return b
}

// restore adds the changes of a block to memory.
func (c *upsertBuffer) restore(b changeBlock) {
	cols := make([]objstate.Column, len(b.Columns))
	for i, x := range b.Columns {
		cols[i] = objstate.Column{Ints: x.Ints, Floats: x.Floats, Bools: x.Bools, Valid: x.Valid, Strings: x.Strings}
	}
	c.slots = c.slots[:0]
	for i, key := range b.Keys {
		c.slots = append(c.slots, uint32(i))
		c.record(b.Signs[i], b.RowHashes[i], b.KeyHashes[i], key)
	}
	c.buffer.Add(cols, c.slots)
}

// emitSpilled emits the net changes one partition at a time, and closes the file.
func (c *upsertBuffer) emitSpilled(out operator.Collector) (err error) {
	defer func() { err, c.file = errors.Join(err, c.file.file.Close()), nil }()
	if err := c.spill(); err != nil {
		return err
	}
	for _, blocks := range c.file.blocks {
		for _, r := range blocks {
			var b changeBlock
			if err := gob.NewDecoder(r).Decode(&b); err != nil {
				return fmt.Errorf("read the buffered changes of %q: %w", c.name, err)
			}
			c.restore(b)
		}
		if err := c.emitBuffered(out); err != nil {
			return err
		}
	}
	return nil
}
