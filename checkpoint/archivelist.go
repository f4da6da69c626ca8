package checkpoint

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"slices"
	"strconv"

	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// An archive is a zstd stream of (id, version, final position) triples. Each string is front-coded
// against the same field of the previous split: varint prefix length, varint suffix length, suffix.
//
// Every block of splits is a zstd frame that restarts the front coding. If there are several blocks,
// a skippable frame with an index follows. It is itself an archive, of each block's first id with
// the block's offset as its position. A sequential reader needs to know none of this.

const (
	// archiveBlock is the number of splits in a block.
	archiveBlock = 2048
	// skippableFrame is the magic number of a frame that zstd decoders ignore.
	skippableFrame = 0x184d2a50
	// archiveWindow limits the memory for reading an archive.
	archiveWindow = 1 << 20
	// archivePart is the number of bytes that one request reads.
	archivePart = 1 << 20
	// maxSplitID is the maximum length of an id. A longer one means that the archive is corrupt.
	maxSplitID = 1 << 20
)

// archiveWriter writes splits in ascending order of their ids.
type archiveWriter struct {
	out    bytes.Buffer
	zip    *zstd.Encoder
	last   [3]string
	n      int64
	err    error
	blocks []*pb.Split // the index
}

func newArchiveWriter() (*archiveWriter, error) {
	w := &archiveWriter{}
	var err error
	w.zip, err = zstd.NewWriter(&w.out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(archiveWindow),
		zstd.WithLowerEncoderMem(true))
	return w, err
}

func (w *archiveWriter) add(s *pb.Split) {
	if w.n%archiveBlock == 0 {
		if w.n > 0 {
			w.err, w.last = errors.Join(w.err, w.zip.Close()), [3]string{}
			w.zip.Reset(&w.out)
		}
		w.blocks = append(w.blocks, &pb.Split{Id: s.Id, Position: strconv.Itoa(w.out.Len())})
	}
	var b []byte
	for i, field := range [...]string{s.Id, s.Version, s.Position} {
		shared, last := 0, w.last[i]
		for shared < min(len(field), len(last)) && field[shared] == last[shared] {
			shared++
		}
		b = binary.AppendUvarint(b, uint64(shared))
		b = binary.AppendUvarint(b, uint64(len(field)-shared))
		b, w.last[i] = append(b, field[shared:]...), field
	}
	_, err := w.zip.Write(b)
	w.err = errors.Join(w.err, err)
	w.n++
}

// close returns the archive and the length of its index.
func (w *archiveWriter) close() (body []byte, indexBytes uint32, err error) {
	if err := errors.Join(w.err, w.zip.Close()); err != nil || len(w.blocks) < 2 {
		return w.out.Bytes(), 0, err
	}
	index := &archiveWriter{zip: w.zip}
	index.zip.Reset(&index.out)
	for _, b := range w.blocks {
		index.add(b)
	}
	err = errors.Join(index.err, index.zip.Close())
	indexBytes = uint32(index.out.Len())
	body = binary.LittleEndian.AppendUint32(w.out.Bytes(), skippableFrame)
	body = binary.LittleEndian.AppendUint32(body, indexBytes)
	return append(body, index.out.Bytes()...), indexBytes, err
}

// readArchive iterates over the splits of an archive.
func readArchive(in io.Reader) iter.Seq2[*pb.Split, error] {
	return func(yield func(*pb.Split, error) bool) {
		// The archive grows with the number of files, so it is streamed with bounded memory.
		zip, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(archiveWindow))
		if err != nil {
			yield(nil, err)
			return
		}
		defer zip.Close()
		r := bufio.NewReader(zip)
		// Each field keeps its own buffer, which holds the prefix for the next split. EOF is a
		// clean end only before an id; anywhere else it means a truncated entry.
		for id, version, position := []byte(nil), []byte(nil), []byte(nil); ; {
			if id, err = nextField(r, id); errors.Is(err, io.EOF) {
				return
			}
			if err == nil {
				version, err = nextField(r, version)
			}
			if err == nil {
				position, err = nextField(r, position)
			}
			s := &pb.Split{
				Id:       string(id),
				Version:  string(version),
				Position: string(position),
				Bounded:  true,
				Ended:    true,
			}
			if !yield(s, err) || err != nil {
				return
			}
		}
	}
}

// nextField decodes a front-coded string, overwriting last. It returns io.EOF at the end.
func nextField(r *bufio.Reader, last []byte) ([]byte, error) {
	shared, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	rest, err := binary.ReadUvarint(r)
	if err == nil && (shared > uint64(len(last)) || rest > maxSplitID) {
		return nil, base.WithKind(base.Corrupt, errors.New("an entry is corrupt"))
	}
	if err == nil {
		last = slices.Grow(last[:shared], int(rest))[:shared+rest]
		_, err = io.ReadFull(r, last[shared:])
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return last, err
}

// rangeReader streams a section with one range request per step.
type rangeReader struct {
	ctx    context.Context
	bucket objstore.Bucket
	key    string
	left   *pb.Section
	at     int64
	step   int64 // in bytes
	part   []byte
	failed error // of the last request
}

// classify marks an error of reading or decoding as damage, unless the bucket has merely failed.
func (r *rangeReader) classify(err error) error {
	if r.failed == nil || base.IsDamaged(r.failed) {
		return base.Damaged(err)
	}
	return err
}

func (r *rangeReader) Read(p []byte) (int, error) {
	if len(r.part) == 0 {
		n := min(r.step, r.left.Length-r.at)
		if n == 0 {
			return 0, io.EOF
		}
		part, err := ReadRange(r.ctx, r.bucket, &pb.Object{Key: r.key}, r.left.Offset+r.at, n)
		if err != nil {
			r.failed = err
			return 0, err
		}
		r.part, r.at = part, r.at+n
	}
	n := copy(p, r.part)
	r.part = r.part[n:]
	return n, nil
}
