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
	size := sizeOf(head) - int64(at)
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

// next begins the next event. The caller must read its rest.
func (p *payload) next() (incoming, error) {
	header, err := p.unpacked.Peek(replication.EventHeaderSize)
	if err != nil {
		return incoming{}, err
	}
	size := sizeOf(header)
	if size < replication.EventHeaderSize {
		return incoming{}, errPayload
	}
	headSize := min(size, headBytes)
	head := make([]byte, headSize, headSize+replication.BinlogChecksumLength)
	_, err = io.ReadFull(p.unpacked, head)
	return incoming{head: head, rest: p.unpacked, size: size}, err
}

// hasEnded reports whether the last event has been read, and then verifies the payload.
func (p *payload) hasEnded() (bool, error) {
	if _, err := p.unpacked.Peek(1); err != io.EOF {
		return false, err
	}
	return true, p.verify()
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
