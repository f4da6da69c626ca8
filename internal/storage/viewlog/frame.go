package viewlog

import (
	"encoding/binary"
	"errors"

	"github.com/pierrec/lz4/v4"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// blockBytes is the size at which a block is full.
const blockBytes = 256 << 10

// maxExpansion is the highest ratio of compression that LZ4 can achieve.
const maxExpansion = 255

var errMalformed = base.WithKind(base.Corrupt, errors.New("the log of a view is malformed"))

// Change inserts or deletes copies of a row.
type Change struct {
	Key    string // in the view's segments
	Row    string // see RowEncoder
	Copies int64  // negative: deleted
}

// Buffer sums up the changes of each row. The zero value is empty.
type Buffer struct {
	index   map[string]int
	entries []entry // in the order of their first changes
	scratch []byte
}

type entry struct {
	record string // the size of the key, the key and the row
	copies int64
}

// entryBytes estimates the memory of an entry and of its place in the index.
const entryBytes = 80

// Add adds a change, and returns by how many bytes the buffer has grown. It retains neither slice.
func (b *Buffer) Add(key, row []byte, copies int64) (bytes int64) {
	b.scratch = append(append(binary.AppendUvarint(b.scratch[:0], uint64(len(key))), key...), row...)
	if i, ok := b.index[string(b.scratch)]; ok {
		b.entries[i].copies += copies
		return 0
	}
	if b.index == nil {
		b.index = map[string]int{}
	}
	record := string(b.scratch)
	b.index[record] = len(b.entries)
	b.entries = append(b.entries, entry{record, copies})
	return int64(len(record) + entryBytes)
}

// Encode returns the changes that have not canceled out, as frames without a checkpoint.
func (b *Buffer) Encode() (frames [][]byte) {
	var block []byte
	for i, e := range b.entries {
		if e.copies != 0 {
			block = binary.AppendUvarint(binary.AppendVarint(block, e.copies), uint64(len(e.record)))
			block = append(block, e.record...)
		}
		if len(block) >= blockBytes || (len(block) > 0 && i == len(b.entries)-1) {
			frames, block = append(frames, compress(block).append(nil)), block[:0]
		}
	}
	return frames
}

// Frame holds some of the changes of one checkpoint.
type Frame struct {
	Checkpoint  uint64 // 0 while its source transaction is open
	CommittedUs int64

	size   uint64 // of the block
	stored []byte
}

// compress returns a frame that may alias block.
func compress(block []byte) Frame {
	stored := make([]byte, len(block)-1)
	n, err := lz4.CompressBlock(block, stored, nil)
	if err != nil || n == 0 { // it does not shrink
		return Frame{size: uint64(len(block)), stored: block}
	}
	return Frame{size: uint64(len(block)), stored: stored[:n]}
}

func (f Frame) append(dst []byte) []byte {
	for _, n := range [...]uint64{f.Checkpoint, uint64(f.CommittedUs), f.size, uint64(len(f.stored))} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(dst, f.stored...)
}

// Frames splits the bytes of a piece into frames, which alias them. Errors are of kind Corrupt.
func Frames(piece *pb.LogPiece, body []byte) (frames []Frame, err error) {
	for len(body) > 0 {
		var header [4]uint64
		for i := range header {
			value, n := binary.Uvarint(body)
			if n <= 0 {
				return nil, errMalformed
			}
			header[i], body = value, body[n:]
		}
		size, stored := header[2], header[3]
		if stored > uint64(len(body)) || size == 0 || size > maxExpansion*stored {
			return nil, errMalformed
		}
		f := Frame{Checkpoint: header[0], CommittedUs: int64(header[1]), size: size, stored: body[:stored]}
		if f.Checkpoint == 0 {
			f.Checkpoint, f.CommittedUs = piece.Last, piece.LastUs
		}
		f.CommittedUs = min(f.CommittedUs, piece.LastUs) // the piece may have been redated since its merge
		frames, body = append(frames, f), body[stored:]
	}
	return frames, nil
}

// Changes decodes the frame, which has at least one change. Errors are of kind Corrupt.
func (f Frame) Changes() (changes []Change, err error) {
	block := f.stored
	if f.size != uint64(len(block)) {
		block = make([]byte, f.size)
		if n, err := lz4.UncompressBlock(f.stored, block); err != nil || n != len(block) {
			return nil, errMalformed
		}
	}
	text := string(block) // all changes share this copy
	for at := 0; at < len(block); {
		copies, n := binary.Varint(block[at:])
		start, end, ok := sized(block, at+max(n, 0))
		keyStart, keyEnd, hasKey := sized(block[:end], start)
		if n <= 0 || copies == 0 || !ok || !hasKey {
			return nil, errMalformed
		}
		changes, at = append(changes, Change{text[keyStart:keyEnd], text[keyEnd:end], copies}), end
	}
	return changes, nil
}

// sized returns the bounds of the bytes that follow their size at an offset.
func sized(b []byte, at int) (start, end int, ok bool) {
	size, n := binary.Uvarint(b[at:])
	if n <= 0 || size > uint64(len(b)-at-n) {
		return 0, 0, false
	}
	return at + n, at + n + int(size), true
}

// Merge returns the bytes of a piece with the changes of adjacent pieces, given the bytes of each.
// Errors are of kind Corrupt.
func Merge(pieces []*pb.LogPiece, bodies [][]byte) (merged []byte, err error) {
	for i, piece := range pieces {
		frames, err := Frames(piece, bodies[i])
		if err != nil {
			return nil, err
		}
		for _, f := range frames {
			merged = f.append(merged)
		}
	}
	return merged, nil
}
