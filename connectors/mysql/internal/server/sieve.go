package server

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// An event can be up to 1 GB long, and the library parses only whole events. So the rows of a large
// or compressed event are sifted while they arrive: the library gets a stub with the event's header,
// and later the rows, in which the discarded values are empty.

// Sieve selects the values that a Binlog holds in memory.
type Sieve struct {
	Limit connectors.RowLimit
	// Needs reports by column whether a table's values are needed. It returns nil if no row is. It
	// may be nil itself.
	Needs func(*replication.TableMapEvent) []bool
}

// stubBytes covers the longest header of a row event.
const stubBytes = 128 << 10

var (
	errChecksum = errors.New("the checksum of the event is wrong")
	errRows     = errors.New("the rows of the event cannot be sifted")
)

// uncompressedTypes has the type that each of MariaDB's compressed row events has once it is inflated.
var uncompressedTypes = map[replication.EventType]replication.EventType{
	replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1:  replication.WRITE_ROWS_EVENTv1,
	replication.MARIADB_UPDATE_ROWS_COMPRESSED_EVENT_V1: replication.UPDATE_ROWS_EVENTv1,
	replication.MARIADB_DELETE_ROWS_COMPRESSED_EVENT_V1: replication.DELETE_ROWS_EVENTv1,
}

func hasRows(t replication.EventType) bool {
	switch t {
	case replication.WRITE_ROWS_EVENTv1, replication.UPDATE_ROWS_EVENTv1, replication.DELETE_ROWS_EVENTv1,
		replication.WRITE_ROWS_EVENTv2, replication.UPDATE_ROWS_EVENTv2, replication.DELETE_ROWS_EVENTv2,
		replication.PARTIAL_UPDATE_ROWS_EVENT:
		return true
	}
	return isCompressed(t)
}

func isCompressed(t replication.EventType) bool {
	return t >= replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1 &&
		t <= replication.MARIADB_DELETE_ROWS_COMPRESSED_EVENT_V1
}

// incoming is an event of which only the head may have been read.
type incoming struct {
	head        []byte
	rest        io.Reader
	size        int64
	hasChecksum bool // its last bytes are one
}

// read reads and parses an event.
func (b *Binlog) read(in incoming) (Event, error) {
	kind, size := typeOf(in.head), max(in.size, inflatedQueryBytes(in.head))
	switch {
	case isCompressed(kind), hasRows(kind) && size > headBytes:
		return b.readRows(in)
	case !b.Sieve.Limit.Admits(0, size): // a statement, or the text that accompanies its rows
		header := &replication.EventHeader{}
		if err := header.Decode(in.head); err != nil {
			return Event{}, b.undecodable(err)
		}
		e := Event{BinlogEvent: &replication.BinlogEvent{Header: header, Event: &replication.GenericEvent{}}}
		e.TooLarge = size
		return e, b.stream(in, func(io.Reader) {})
	}
	raw := slices.Grow(in.head, max(0, int(in.size)-len(in.head)))[:in.size]
	if _, err := io.ReadFull(in.rest, raw[min(len(raw), len(in.head)):]); err != nil {
		return Event{}, b.undecodable(err)
	}
	if b.checksums && !in.hasChecksum { // the parser expects one on each event of the file
		raw = b.seal(raw)
	}
	return b.parse(raw)
}

// inflatedQueryBytes returns the length of the text in one of MariaDB's compressed statements, or 0.
func inflatedQueryBytes(head []byte) int64 {
	const schemaLengthAt, statusLengthAt, statusAt = 8, 11, 13
	body := head[replication.EventHeaderSize:]
	if typeOf(head) != replication.MARIADB_QUERY_COMPRESSED_EVENT || len(body) < statusAt {
		return 0
	}
	at := statusAt + int(binary.LittleEndian.Uint16(body[statusLengthAt:])) + int(body[schemaLengthAt]) + 1
	if at >= len(body) {
		return 0
	}
	length := body[at+1:]
	return int64(mysql.BFixedLengthInt(length[:min(len(length), int(body[at]&7))]))
}

// seal completes an event that has no checksum, or has been changed.
func (b *Binlog) seal(event []byte) []byte {
	le := binary.LittleEndian
	if !b.checksums {
		le.PutUint32(event[sizeAt:], uint32(len(event)))
		return event
	}
	le.PutUint32(event[sizeAt:], uint32(len(event)+replication.BinlogChecksumLength))
	return le.AppendUint32(event, crc32.ChecksumIEEE(event))
}

// contentBytes returns the size of an event without its checksum.
func (in incoming) contentBytes() int64 {
	if in.hasChecksum {
		return in.size - replication.BinlogChecksumLength
	}
	return in.size
}

// stream passes an event to use, discards the unread rest, and verifies the checksum.
func (b *Binlog) stream(in incoming, use func(io.Reader)) error {
	all, checksum := io.MultiReader(bytes.NewReader(in.head), &stickyReader{Reader: in.rest}), crc32.NewIEEE()
	unread := &io.LimitedReader{R: all, N: in.contentBytes()}
	content := io.TeeReader(unread, checksum)
	use(content)
	if _, err := io.CopyN(io.Discard, content, unread.N); err != nil {
		return b.undecodable(err)
	}
	if !in.hasChecksum {
		return nil
	}
	var trailer [replication.BinlogChecksumLength]byte
	if _, err := io.ReadFull(all, trailer[:]); err != nil {
		return b.undecodable(err)
	}
	if binary.LittleEndian.Uint32(trailer[:]) != checksum.Sum32() {
		return b.undecodable(errChecksum)
	}
	return nil
}

// stickyReader repeats its first error, so that a broken connection never looks like a malformed row.
type stickyReader struct {
	io.Reader
	err error
}

func (r *stickyReader) Read(p []byte) (n int, err error) {
	if r.err == nil {
		n, r.err = r.Reader.Read(p)
	}
	return n, r.err
}

// readRows reads a row event through the sieve. If its rows cannot be sifted, DecodeRows fails.
func (b *Binlog) readRows(in incoming) (Event, error) {
	stub := slices.Clone(in.head[:max(replication.EventHeaderSize, min(stubBytes, in.contentBytes()))])
	inflated, isCompressed := uncompressedTypes[typeOf(stub)]
	if isCompressed {
		stub[typeAt] = byte(inflated)
	}
	e, err := b.parse(b.seal(stub))
	if err != nil {
		return Event{}, err
	}
	s := &siftedRows{event: e.Event.(*replication.RowsEvent), limit: b.Sieve.Limit}
	if b.Sieve.Needs != nil {
		s.needs = b.Sieve.Needs(s.event.Table)
	}
	rowsAt := replication.EventHeaderSize + e.body.start
	e.body = rowsBody{isMissing: true}
	if s.needs == nil || s.event.Type() == replication.EnumRowsEventTypeUnknown {
		return e, b.stream(in, func(io.Reader) {})
	}
	err = b.stream(in, func(content io.Reader) {
		if s.sift(content, rowsAt, isCompressed) == nil {
			e.body = rowsBody{data: s.out, discarded: s.discarded}
		} else if s.isFull() {
			e.TooLarge = max(in.size, int64(len(s.out)))
		}
	})
	return e, err
}

// discardedValue locates a value in replication.RowsEvent.Rows.
type discardedValue struct {
	image, column int
	bytes         column.Discarded
}

// siftedRows collects the row images of an event.
type siftedRows struct {
	event *replication.RowsEvent
	needs []bool
	limit connectors.RowLimit

	in        *bufio.Reader
	out       []byte
	images    int
	discarded []discardedValue
}

// isFull reports whether the event has more than one large row, which takes a large binlog_row_event_max_size.
func (s *siftedRows) isFull() bool { return !s.limit.Admits(0, int64(len(s.out))/3) }

// sift reads the rows, which begin at a place in the content of their event.
func (s *siftedRows) sift(content io.Reader, rowsAt int, isCompressed bool) error {
	s.in = bufio.NewReader(content)
	if _, err := s.in.Discard(rowsAt); err != nil {
		return err
	}
	if isCompressed {
		header, _ := s.in.ReadByte()         // An error comes again.
		_, _ = s.in.Discard(int(header & 7)) // the inflated length
		inflated, err := zlib.NewReader(s.in)
		if err != nil {
			return err
		}
		s.in = bufio.NewReader(inflated)
	}
	for !s.isFull() {
		if _, err := s.in.Peek(1); err == io.EOF {
			return nil
		}
		before := len(s.out)
		if err := s.siftImage(s.event.ColumnBitmap1); err != nil {
			return err
		}
		if s.event.ColumnBitmap2 != nil {
			if err := s.siftImage(s.event.ColumnBitmap2); err != nil {
				return err
			}
		}
		if len(s.out) == before { // A row without columns would repeat forever.
			break
		}
	}
	return errRows
}

// keep copies some bytes, and returns them.
func (s *siftedRows) keep(n int) ([]byte, error) {
	start := len(s.out)
	s.out = slices.Grow(s.out, n)[:start+n]
	_, err := io.ReadFull(s.in, s.out[start:])
	return s.out[start:], err
}

func hasBit(bitmap []byte, i int) bool { return bitmap[i/8]&(1<<(i%8)) != 0 }

// siftImage reads one version of a row: a bitmap of its nulls, and then its other values.
func (s *siftedRows) siftImage(present []byte) error {
	table := s.event.Table
	if s.event.ColumnCount > uint64(len(table.ColumnType)) {
		return errRows
	}
	var columns []int
	for c := range int(s.event.ColumnCount) {
		if hasBit(present, c) {
			columns = append(columns, c)
		}
	}
	nulls, err := s.keep((len(columns) + 7) / 8)
	if err != nil {
		return err
	}
	var held int64
	for i, c := range columns {
		if hasBit(nulls, i) {
			continue
		}
		size, prefixBytes, ok := encodingOf(table.ColumnType[c], table.ColumnMeta[c])
		if !ok {
			return errRows
		}
		prefix, err := s.keep(prefixBytes)
		if err != nil {
			return err
		}
		size += int(min(mysql.FixedLengthInt(prefix), math.MaxInt32))
		isNeeded := size <= connectors.SmallValue || (c < len(s.needs) && s.needs[c])
		if isNeeded && s.limit.Admits(held, int64(size)) {
			held += int64(size)
			_, err = s.keep(size)
		} else {
			clear(prefix)
			s.discarded = append(s.discarded, discardedValue{s.images, c, column.Discarded(size)})
			_, err = s.in.Discard(size)
		}
		if err != nil {
			return err
		}
	}
	s.images++
	return nil
}

// encodingOf returns the size of a logged value, or the size of its length prefix if it has one. It
// reports false for a type that the library cannot decode either.
func encodingOf(logged byte, meta uint16) (size, prefix int, ok bool) {
	high, low := int(meta>>8), int(meta&0xFF)
	fraction := (low + 1) / 2 // of a second
	switch logged {
	case mysql.MYSQL_TYPE_TINY, mysql.MYSQL_TYPE_YEAR:
		return 1, 0, true
	case mysql.MYSQL_TYPE_SHORT:
		return 2, 0, true
	case mysql.MYSQL_TYPE_INT24, mysql.MYSQL_TYPE_DATE, mysql.MYSQL_TYPE_TIME:
		return 3, 0, true
	case mysql.MYSQL_TYPE_LONG, mysql.MYSQL_TYPE_FLOAT, mysql.MYSQL_TYPE_TIMESTAMP:
		return 4, 0, true
	case mysql.MYSQL_TYPE_LONGLONG, mysql.MYSQL_TYPE_DOUBLE, mysql.MYSQL_TYPE_DATETIME:
		return 8, 0, true
	case mysql.MYSQL_TYPE_TIME2:
		return 3 + fraction, 0, true
	case mysql.MYSQL_TYPE_TIMESTAMP2:
		return 4 + fraction, 0, true
	case mysql.MYSQL_TYPE_DATETIME2:
		return 5 + fraction, 0, true
	case mysql.MYSQL_TYPE_BIT:
		return high + (low+7)/8, 0, true
	case mysql.MYSQL_TYPE_NEWDECIMAL: // the precision, and the scale
		return packedDigits(high-low) + packedDigits(low), 0, high >= low
	case mysql.MYSQL_TYPE_BLOB, mysql.MYSQL_TYPE_JSON, mysql.MYSQL_TYPE_GEOMETRY, mysql.MYSQL_TYPE_VECTOR:
		return 0, low, low <= 4
	case mysql.MYSQL_TYPE_VARCHAR, mysql.MYSQL_TYPE_VAR_STRING: // the maximum length
		return 0, 1 + min(high, 1), true
	case mysql.MYSQL_TYPE_STRING: // the real type, in which two inverted bits extend the maximum length
		const lengthBits = 0x30
		switch {
		case byte(high) == mysql.MYSQL_TYPE_ENUM, byte(high) == mysql.MYSQL_TYPE_SET:
			return low, 0, true
		case high != 0 && high&lengthBits != lengthBits:
			return 0, 2, true
		}
		return 0, 1, true
	}
	return 0, 0, false
}

// packedDigits returns the bytes for the digits on one side of a decimal point. Nine digits take four.
func packedDigits(n int) int { return n/9*4 + (n%9+1)/2 }
