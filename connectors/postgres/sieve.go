package postgres

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
)

// A value can be up to 1 GB long, and pgx receives a whole message before it decodes any of it. So
// each connection reads through a sieve, which discards the large values of a row while they arrive.
//
// A placeholder takes the place of such a value: a zero byte, which no text of the server contains,
// and the value's size in decimal digits. It travels like any other value until decoder.appendRow.

// largeMessage is the size in bytes above which a sieve looks into a message.
const largeMessage = 256 << 10

// The layout of the messages that contain rows.
const (
	dataRowMessage  = 'D'
	copyDataMessage = 'd'
	messageHeader   = 5                  // the type and the length
	changeAt        = messageHeader + 25 // follows 'w', two LSNs and a time
	changeHeader    = 5                  // the type of the change, and the OID of its table
)

// sieve is the reader between a connection and its pgproto3.Frontend.
//
// Read stops before a large message, so the sieve begins that message only after the connection's user
// has handled all earlier messages, such as the description of the table. After a deadline has interrupted a
// Read, the next one continues in the same place.
type sieve struct {
	in *bufio.Reader

	// The user of the connection sets these between two messages. Without them, all pass unchanged.
	limit connectors.RowLimit
	needs func(relation uint32, column int) bool // for the changes in the log

	passing int       // the bytes that are left of a message that passes unchanged
	row     *largeRow // nil unless a large message is being sifted
	sifted  []byte    // the part of its result that has not been read
}

// addSieve makes a new connection read through a sieve, which sieveOf returns.
func addSieve(c *pgconn.Config) {
	var last *sieve // Each attempt to connect builds a frontend.
	c.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		last = &sieve{in: bufio.NewReaderSize(r, 8<<10)}
		return pgproto3.NewFrontend(last, w)
	}
	afterConnect := c.AfterConnect
	c.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[sieveKey] = last
		return afterConnect(ctx, conn)
	}
}

func sieveOf(conn *pgconn.PgConn) *sieve { return conn.CustomData()[sieveKey].(*sieve) }

// Read implements io.Reader.
func (s *sieve) Read(p []byte) (n int, err error) {
	if s.passing == 0 && s.row == nil && s.sifted == nil {
		if err := s.beginMessage(); err != nil {
			return 0, err
		}
	}
	if s.row != nil {
		if err := s.row.sift(s); err != nil {
			return 0, err
		}
		s.sifted, s.row = s.row.out, nil
	}
	if s.sifted != nil {
		n = copy(p, s.sifted)
		if s.sifted = s.sifted[n:]; len(s.sifted) == 0 {
			s.sifted = nil
		}
		return n, nil
	}
	s.passSmallMessages()
	n, err = s.in.Read(p[:min(len(p), s.passing)])
	s.passing -= n
	return n, err
}

// messageSize returns the size of a message, including its header.
func messageSize(header []byte) int { return 1 + int(binary.BigEndian.Uint32(header[1:])) }

// passSmallMessages extends passing over the small messages whose headers are buffered.
func (s *sieve) passSmallMessages() {
	buffered, _ := s.in.Peek(s.in.Buffered()) // it does not read
	for s.passing+messageHeader <= len(buffered) {
		size := messageSize(buffered[s.passing:])
		if size > largeMessage {
			return
		}
		s.passing += size
	}
}

// beginMessage decides whether the next message passes or is sifted.
func (s *sieve) beginMessage() error {
	head, err := s.in.Peek(messageHeader)
	if err != nil {
		return err
	}
	size := messageSize(head)
	if size <= largeMessage || (s.limit == 0 && s.needs == nil) {
		s.passing = size
		return nil
	}
	if head, err = s.in.Peek(changeAt + changeHeader); err != nil {
		return err
	}
	isChange := head[0] == copyDataMessage && head[messageHeader] == 'w' &&
		slices.Contains([]byte{insertMessage, updateMessage, deleteMessage}, head[changeAt])
	switch {
	case head[0] == dataRowMessage:
		s.row = &largeRow{left: size, keeping: messageHeader}
	case isChange:
		s.row = &largeRow{left: size, keeping: changeAt + changeHeader, isChange: true}
		s.row.relation = binary.BigEndian.Uint32(head[changeAt+1:])
	default: // Only rows can be much larger than largeMessage.
		s.passing = size
	}
	return nil
}

// largeRow is the progress through a DataRow, or through a change with one or two tuples.
type largeRow struct {
	isChange bool
	relation uint32 // of a change

	out               []byte
	left              int   // the unread bytes of the message
	keeping, skipping int   // the next bytes to append to out, and then to discard
	column, columns   int   // the next value of the current tuple, and the number of its values
	held              int64 // the bytes that have been kept of that tuple
}

// sift reads the rest of the message.
func (r *largeRow) sift(s *sieve) error {
	for r.left > 0 {
		var n int
		var err error
		switch {
		case r.keeping+r.skipping > r.left:
			return errMessage
		case r.keeping > 0:
			r.out = slices.Grow(r.out, r.keeping+min(r.left-r.keeping, connectors.SmallValue))
			n, err = s.in.Read(r.out[len(r.out):][:r.keeping])
			r.out, r.keeping = r.out[:len(r.out)+n], r.keeping-n
		case r.skipping > 0:
			n, err = s.in.Discard(r.skipping)
			r.skipping -= n
		case r.column == r.columns:
			err = r.beginTuple(s.in)
		default:
			n, err = r.beginValue(s)
		}
		r.left -= n
		if err != nil {
			return err
		}
	}
	if r.left < 0 || r.keeping+r.skipping > 0 {
		return errMessage
	}
	binary.BigEndian.PutUint32(r.out[1:], uint32(len(r.out)-1))
	return nil
}

// beginTuple looks at the number of values, which follows the kind of the tuple in a change.
func (r *largeRow) beginTuple(in *bufio.Reader) error {
	size := 2
	if r.isChange {
		size++
	}
	head, err := in.Peek(size)
	if err != nil {
		return err
	}
	r.keeping, r.held = size, 0
	r.column, r.columns = 0, int(binary.BigEndian.Uint16(head[size-2:]))
	return nil
}

// beginValue decides whether to keep the next value. It returns the number of bytes that it has consumed.
func (r *largeRow) beginValue(s *sieve) (n int, err error) {
	lengthAt := 0
	if r.isChange {
		kind, err := s.in.Peek(1)
		if err != nil {
			return 0, err
		}
		if kind[0] != textValue { // The other kinds have no length.
			r.column++
			r.keeping = 1
			return 0, nil
		}
		lengthAt = 1
	}
	head, err := s.in.Peek(lengthAt + 4)
	if err != nil {
		return 0, err
	}
	size := max(0, int(int32(binary.BigEndian.Uint32(head[lengthAt:])))) // -1 is null
	isNeeded := size <= connectors.SmallValue || !r.isChange || s.needs(r.relation, r.column)
	r.column++
	if isNeeded && s.limit.Admits(r.held, int64(size)) {
		r.keeping = len(head) + size
		r.held += int64(size)
		return 0, nil
	}
	placeholder := strconv.AppendInt([]byte{0}, int64(size), 10)
	r.out = append(r.out, head[:lengthAt]...)
	r.out = append(binary.BigEndian.AppendUint32(r.out, uint32(len(placeholder))), placeholder...)
	r.skipping = size
	return s.in.Discard(len(head))
}

// isPlaceholder reports whether a sieve has discarded a value.
func isPlaceholder(value []byte) bool { return len(value) > 0 && value[0] == 0 }

// needs implements sieve.needs.
func (s *logStream) needs(oid uint32, column int) bool {
	columns := s.stream.relations[oid].columns
	if s.skipping || column >= len(columns) {
		return false
	}
	for _, t := range s.following[oid] {
		if t.needs(columns[column]) {
			return true
		}
	}
	return false
}

// needs reports whether the job reads a column, finds rows by it, or reads a column that is generated from it.
func (t *capture) needs(column string) bool {
	return slices.Contains(t.at.Table.withInputs(t.columns, t.at.Table.Key), column)
}

// explainPlaceholder says why a value of a column was discarded.
func (t *capture) explainPlaceholder(column string, placeholder []byte) string {
	size, _ := strconv.ParseInt(string(placeholder[1:]), 10, 64) // the sieve has written it
	return t.rowLimit.ExplainValue(t.source.Table, column, size)
}

// whyUnidentified describes a discarded value that identifies its row, or returns "". In a table without a
// key, all values do. Such a row cannot merely fail, because under another memory limit its delete would
// not match it.
func (t *capture) whyUnidentified(row *tuple) string {
	for at, value := range row.values {
		if !isPlaceholder(value) {
			continue
		}
		name := slices.Concat(t.layout, t.generator.fetched, t.generator.columns)[at]
		if slices.Contains(t.keyAt, at) || (len(t.keyAt) == 0 && !t.source.InsertsOnly && t.needs(name)) {
			return t.explainPlaceholder(name, value)
		}
	}
	return ""
}

// checkIdentified returns an error for the whole table if whyUnidentified has a reason.
func (t *capture) checkIdentified(row *tuple) error {
	why := t.whyUnidentified(row)
	if why == "" {
		return nil
	}
	return plancheck.Blame(t.Name, invalid("%s: %s", why, connectors.LargeValueRemedy(t.source.mirrors())))
}
