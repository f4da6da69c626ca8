package kafka

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Byte offsets of the big-endian header fields of a v2 record batch (Kafka 0.11 and later).
const (
	atBaseOffset = 0
	atLength     = 8 // counts the bytes after this field
	atLeader     = 12
	atFormat     = 16
	atChecksum   = 17 // covers the bytes after this field
	atAttributes = 21
	atLastDelta  = 23 // offset of the last record, relative to the base offset
	atBaseTime   = 27 // in milliseconds
	atMaxTime    = 35
	atProducer   = 43
	atCount      = 57
	headerSize   = 61
)

// Batch attribute bits.
const (
	compressionBits = 0x07
	appendTimeBit   = 0x08 // LogAppendTime: the broker's timestamp overrides record timestamps
	transactionBit  = 0x10
	controlBit      = 0x20 // the batch holds a transaction marker
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errCorrupt = errors.New("a record batch is corrupt")
)

// header is a record batch of at least headerSize bytes.
type header []byte

func (h header) baseOffset() int64  { return int64(binary.BigEndian.Uint64(h[atBaseOffset:])) }
func (h header) leaderEpoch() int32 { return int32(binary.BigEndian.Uint32(h[atLeader:])) }
func (h header) attributes() uint16 { return binary.BigEndian.Uint16(h[atAttributes:]) }
func (h header) baseTime() int64    { return int64(binary.BigEndian.Uint64(h[atBaseTime:])) }
func (h header) maxTime() int64     { return int64(binary.BigEndian.Uint64(h[atMaxTime:])) }
func (h header) producer() int64    { return int64(binary.BigEndian.Uint64(h[atProducer:])) }
func (h header) count() int         { return int(int32(binary.BigEndian.Uint32(h[atCount:]))) }

// after returns the offset that follows the batch, even if compaction has removed its last records.
func (h header) after() int64 {
	return h.baseOffset() + int64(int32(binary.BigEndian.Uint32(h[atLastDelta:]))) + 1
}

// splitBatch splits the first batch off fetched data. It returns nil for a truncated batch, which a
// broker may send at the end of a response.
func splitBatch(data []byte) (batch header, rest []byte, err error) {
	if len(data) < headerSize {
		return nil, nil, nil
	}
	if f := data[atFormat]; f != 2 {
		return nil, nil, fmt.Errorf("records have message format %d, which Kafka has not written since version 0.11; "+
			"only format 2 is supported", f)
	}
	size := atLeader + int(int32(binary.BigEndian.Uint32(data[atLength:])))
	if size < headerSize {
		return nil, nil, errCorrupt
	}
	if size > len(data) {
		return nil, nil, nil
	}
	return header(data[:size:size]), data[size:], nil
}

// record is a view of one record. Its slices are valid until the iterator advances.
type record struct {
	offset     int64
	ms         int64  // timestamp
	key, value []byte // nil: null
	headers    []byte // still encoded; see eachHeader
	nHeaders   int
	tooLarge   int64 // the size of a record of which only offset and ms have been read; otherwise 0
}

// records iterates over fetched data. It skips aborted transactions and transaction markers, but
// advances its offset past them.
type records struct {
	data       []byte // remaining batches
	at         int64  // next offset to read
	epoch      int32  // leader epoch of the batch before at; -1 if unknown
	aborted    []kmsg.FetchResponseTopicPartitionAbortedTransaction
	aborting   map[int64]bool // producers in an aborted transaction
	decompress *decompressor
	err        error // sticky, so that a later call cannot skip a corrupt batch

	// The current batch.
	batch  header
	body   fields
	stream *bufio.Reader // takes the place of body if the batch is large; otherwise nil
	left   int
}

func newRecords(data fetched, decompress *decompressor) *records {
	aborted := slices.Clone(data.aborted)
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset) // not every broker sorts them
	})
	return &records{
		data:       data.records,
		at:         data.from,
		epoch:      data.epoch,
		aborted:    aborted,
		aborting:   map[int64]bool{},
		decompress: decompress,
	}
}

// next reads the next record into rec. It returns false after the last one.
func (r *records) next(rec *record) (bool, error) {
	for r.err == nil {
		for r.left > 0 {
			r.left--
			if r.err = r.record(rec); r.err != nil {
				return false, r.err
			}
			if rec.offset < r.at {
				continue // the batch began before the position
			}
			r.at, r.epoch = rec.offset+1, r.batch.leaderEpoch()
			return true, nil
		}
		if r.batch != nil {
			r.at, r.epoch = max(r.at, r.batch.after()), r.batch.leaderEpoch()
			r.batch = nil
		}
		batch, rest, err := splitBatch(r.data)
		if err != nil || batch == nil {
			return false, err
		}
		r.data, r.err = rest, r.begin(batch)
	}
	return false, r.err
}

// begin verifies and decompresses a batch. Skipped batches are treated as empty.
func (r *records) begin(batch header) error {
	if crc32.Checksum(batch[atAttributes:], castagnoli) != binary.BigEndian.Uint32(batch[atChecksum:]) {
		return errCorrupt
	}
	r.batch, r.left, r.stream = batch, 0, nil
	attributes := batch.attributes()
	// The broker lists where each aborted transaction starts. From there, all batches of that
	// producer are aborted until its next marker.
	if attributes&transactionBit != 0 {
		for len(r.aborted) > 0 && r.aborted[0].FirstOffset < batch.after() {
			r.aborting[r.aborted[0].ProducerID] = true
			r.aborted = r.aborted[1:]
		}
	}
	if attributes&controlBit != 0 { // the transaction ends here, committed or aborted
		delete(r.aborting, batch.producer())
		return nil
	}
	if (attributes&transactionBit != 0 && r.aborting[batch.producer()]) || batch.after() <= r.at {
		return nil
	}
	body := []byte(batch[headerSize:])
	if codec := attributes & compressionBits; codec != 0 {
		whole, stream, err := r.decompress.open(body, kgo.CompressionCodecType(codec))
		if err != nil {
			return fmt.Errorf("decompress a record batch: %w", err)
		}
		body = whole
		if stream != nil {
			r.stream = bufio.NewReader(stream)
		}
	}
	if batch.count() < 0 {
		return errCorrupt
	}
	r.body, r.left = fields{data: body}, batch.count()
	return nil
}

// record decodes the next record of the current batch: length, attributes (a byte), timestamp and
// offset relative to the batch, key, value and headers.
func (r *records) record(rec *record) error {
	var f fields
	var size int64
	if r.stream == nil {
		f.data = r.body.bytes()
		size = int64(len(f.data))
	} else {
		var err error
		if f.data, size, err = r.decompress.next(r.stream); err != nil {
			return err
		}
	}
	if r.body.bad || len(f.data) == 0 {
		return errCorrupt
	}
	f.data = f.data[1:]
	rec.ms = r.batch.baseTime() + f.number()
	if r.batch.attributes()&appendTimeBit != 0 {
		rec.ms = r.batch.maxTime()
	}
	rec.offset = r.batch.baseOffset() + f.number()
	rec.tooLarge = 0
	if !f.bad && !r.decompress.limit.Admits(0, size) {
		*rec = record{offset: rec.offset, ms: rec.ms, tooLarge: size}
		return nil
	}
	rec.key = f.bytes()
	rec.value = f.bytes()
	rec.nHeaders = int(f.number())
	rec.headers = f.data
	if f.bad || rec.nHeaders < 0 || rec.nHeaders > len(f.data) {
		return errCorrupt
	}
	return nil
}

// eachHeader calls f with the name and value of each header of a record.
func (rec *record) eachHeader(f func(name, value []byte)) error {
	h := fields{data: rec.headers}
	for range rec.nHeaders {
		name, value := h.bytes(), h.bytes()
		if h.bad {
			return errCorrupt
		}
		f(name, value)
	}
	return nil
}

// fields reads a record's varint-encoded fields. Errors are sticky: later reads return zero.
type fields struct {
	data []byte
	bad  bool
}

func (f *fields) number() int64 {
	v, n := binary.Varint(f.data)
	if n <= 0 {
		f.data, f.bad = nil, true
		return 0
	}
	f.data = f.data[n:]
	return v
}

// bytes returns nil for a null, whose length is -1.
func (f *fields) bytes() []byte {
	n := f.number()
	if n < 0 {
		return nil
	}
	if n > int64(len(f.data)) {
		f.data, f.bad = nil, true
		return nil
	}
	b := f.data[:n:n]
	f.data = f.data[n:]
	return b
}

// recordMetadata is the part of a record that its dead letter keeps besides the value.
type recordMetadata struct {
	Offset  int64  `json:"offset"`
	Millis  int64  `json:"timestamp"`
	Key     []byte `json:"key"`
	Headers []byte `json:"headers,omitempty"`
	Count   int    `json:"header_count,omitempty"`
}

func (rec *record) metadata() recordMetadata {
	return recordMetadata{rec.offset, rec.ms, rec.key, rec.headers, rec.nHeaders}
}

// fetched is data from one response.
type fetched struct {
	until   int64 // the offset after the last batch
	from    int64
	epoch   int32 // leader epoch of the record before from
	records []byte
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction // nil for read_uncommitted
}

const defaultRows = 8192 // chunk size if the engine sets none
