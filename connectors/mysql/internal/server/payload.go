package server

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot/internal/base"
)

// message reads one message of the protocol, which continues for as long as its packets have the maximum length.
type message struct {
	in        *bufio.Reader
	left      int // in the current packet
	continues bool
}

func connectionError(err error) error {
	return base.WithKind(base.Retry, fmt.Errorf("read the binlog: %w", err))
}

func (m *message) nextPacket() error {
	header, err := m.in.Peek(4)
	if err != nil {
		return connectionError(err)
	}
	m.left = int(binary.LittleEndian.Uint32(header) & 0xFFFFFF) // the last byte is a sequence number
	m.continues = m.left == mysql.MaxPayloadLen
	_, _ = m.in.Discard(4) // they are buffered
	return nil
}

func (m *message) Read(b []byte) (int, error) {
	for m.left == 0 {
		if !m.continues {
			return 0, io.EOF
		}
		if err := m.nextPacket(); err != nil {
			return 0, err
		}
	}
	n, err := m.in.Read(b[:min(len(b), m.left)])
	m.left -= n
	if err != nil {
		return n, connectionError(err)
	}
	return n, nil
}

// appendTo appends the rest of the message.
func (m *message) appendTo(b []byte) ([]byte, error) {
	for m.left > 0 || m.continues {
		if m.left == 0 {
			if err := m.nextPacket(); err != nil {
				return nil, err
			}
		}
		start := len(b)
		b = slices.Grow(b, m.left)[:start+m.left]
		if _, err := io.ReadFull(m, b[start:]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// payload unpacks a compressed transaction while it arrives. It holds one of its events at a time.
type payload struct {
	event    io.Reader // the rest of the outer event
	checksum hash.Hash32
	decoder  *zstd.Decoder
	unpacked *bufio.Reader

	hasChecksums bool
	end          uint32 // the offset that follows the outer event
}

var errPayload = errors.New("the compressed transaction is malformed")

// openPayload begins to read a transaction payload event, given its head.
func openPayload(head []byte, rest *message, hasChecksums bool) (*payload, error) {
	p := &payload{checksum: crc32.NewIEEE(), hasChecksums: hasChecksums}
	p.end = binary.LittleEndian.Uint32(head[logPosAt:])
	// Fields of a type, a length and a value precede the data.
	at := replication.EventHeaderSize
	for ; at+2 < len(head) && head[at] != replication.OTW_PAYLOAD_HEADER_END_MARK; at += 2 + int(head[at+1]) {
		if head[at] == replication.OTW_PAYLOAD_COMPRESSION_TYPE_FIELD && head[at+2] != replication.ZSTD {
			return nil, errPayload
		}
	}
	if at++; at > len(head) {
		return nil, errPayload
	}
	size := int64(binary.LittleEndian.Uint32(head[sizeAt:])) - int64(at)
	if hasChecksums {
		size -= replication.BinlogChecksumLength
	}
	p.checksum.Write(head[:at])
	p.event = io.MultiReader(bytes.NewReader(head[at:]), rest)
	var err error
	p.decoder, err = zstd.NewReader(io.TeeReader(io.LimitReader(p.event, size), p.checksum),
		zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	p.unpacked = bufio.NewReader(p.decoder)
	return p, nil
}

// next returns the next event as if it had not been compressed. Only the last one has an offset.
func (p *payload) next() (event []byte, isLast bool, err error) {
	le := binary.LittleEndian
	header, err := p.unpacked.Peek(replication.EventHeaderSize)
	if err != nil {
		return nil, false, err
	}
	size := le.Uint32(header[sizeAt:])
	if size < replication.EventHeaderSize {
		return nil, false, errPayload
	}
	event = make([]byte, size, int(size)+replication.BinlogChecksumLength)
	if _, err := io.ReadFull(p.unpacked, event); err != nil {
		return nil, false, err
	}
	le.PutUint32(event[logPosAt:], 0)
	if _, err := p.unpacked.Peek(1); err == io.EOF {
		isLast = true
		le.PutUint32(event[logPosAt:], p.end)
		if err := p.verify(); err != nil {
			return nil, false, err
		}
	} else if err != nil {
		return nil, false, err
	}
	if p.hasChecksums { // the parser expects one on each event of the file
		le.PutUint32(event[sizeAt:], size+replication.BinlogChecksumLength)
		event = le.AppendUint32(event, crc32.ChecksumIEEE(event))
	}
	return event, isLast, nil
}

// verify reads the end of the outer event, and checks its checksum.
func (p *payload) verify() error {
	trailer, err := io.ReadAll(p.event)
	if err != nil {
		return err
	}
	if p.hasChecksums && !bytes.Equal(trailer, binary.LittleEndian.AppendUint32(nil, p.checksum.Sum32())) {
		return errPayload
	}
	return nil
}
