package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// An idle server sends heartbeats, so silence means that the connection is dead.
	heartbeatPeriod = 200 * time.Millisecond

	idleTimeout = 2 * time.Millisecond
)

// Binlog is a connection on which the server sends its binlog.
//
// It uses the library's parser, but not its replication.BinlogSyncer. The syncer reads ahead on its
// own goroutine, retries in the middle of transactions, and cannot report whether another event is
// waiting. It also decompresses a transaction as a whole, in memory.
type Binlog struct {
	// Offset follows the last event that Next has returned, and any transactions that the server
	// has skipped.
	Offset Offset
	// Sieve may be set between two events. The zero value discards the rows of all large events.
	Sieve Sieve

	conn      *Conn
	in        *bufio.Reader
	parser    *replication.BinlogParser
	checksums bool     // the events of the current file end with one
	payload   *payload // the compressed transaction that is being read, or nil
	body      rowsBody // of the row event that was parsed last

	began Offset   // of the last transaction
	first [][]byte // its first events, for a Witness
}

// Event is an event of the binlog. It stays valid when later ones are read.
type Event struct {
	*replication.BinlogEvent
	// TooLarge is the size of an event whose content exceeds Sieve.Limit and has been discarded, or 0.
	// Unless that is a row event, it has only its header.
	TooLarge int64

	body rowsBody
}

// Bytes returns the memory that the event holds before DecodeRows.
func (e Event) Bytes() int { return max(len(e.RawData), len(e.body.data)) }

// HasDiscarded reports whether the decoded rows have a value of type column.Discarded.
func (e Event) HasDiscarded() bool { return len(e.body.discarded) > 0 }

// rowsBody is the part of a row event whose decoding is deferred, because most tables are not
// captured.
type rowsBody struct {
	data  []byte
	start int

	discarded []discardedValue
	isMissing bool // the sieve has discarded all rows
}

// OpenBinlog requests all transactions that a set lacks, from the server with the given
// Settings.ID. The server cannot purge the file that it is sending, so it waits for at most stall until we
// take more.
func (a Address) OpenBinlog(ctx context.Context, id string, after GTIDs, stall time.Duration) (*Binlog, error) {
	return a.openBinlog(ctx, id, func(c *Conn) error {
		if err := c.Exec(fmt.Sprintf("set @@net_write_timeout = %d", stall/time.Second)); err != nil {
			return err
		}
		if c.MariaDB {
			if err := c.Exec("set @slave_connect_state = " + literal(after.String())); err != nil {
				return err
			}
			return c.dumpFrom(Offset{Byte: 4}, 0)
		}
		le, set := binary.LittleEndian, after.set.Encode()
		packet := le.AppendUint32(dumpCommand(mysql.COM_BINLOG_DUMP_GTID, 0, 0), readerID()) // no flags
		packet = le.AppendUint64(le.AppendUint32(packet, 0), 4)                              // no file, and its start
		return c.send(append(le.AppendUint32(packet, uint32(len(set))), set...))
	})
}

func (c *Conn) dumpFrom(at Offset, flags uint16) error {
	le := binary.LittleEndian
	packet := le.AppendUint32(dumpCommand(mysql.COM_BINLOG_DUMP), uint32(at.Byte))
	packet = le.AppendUint32(le.AppendUint16(packet, flags), readerID())
	return c.send(append(packet, at.File...))
}

// dumpCommand returns the start of a packet, with room for its header.
func dumpCommand(start ...byte) []byte { return append(make([]byte, 4), start...) }

// readerID returns a random server id. The server disconnects an earlier reader with the same id.
// The high bit is set because real servers tend to have low ids.
func readerID() uint32 { return crc32.ChecksumIEEE([]byte(wall.Random(16))) | 1<<31 }

func (c *Conn) send(packet []byte) error {
	c.client.ResetSequence()
	return c.client.WritePacket(packet)
}

// prepareDump sets the variables that a replica would.
func (c *Conn) prepareDump() error {
	// The first event precedes the one that says whether there are checksums, so it must have none.
	return c.Exec(fmt.Sprintf(`set @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE',
		@master_heartbeat_period = %d, @source_heartbeat_period = %[1]d, @mariadb_slave_capability = 4`,
		heartbeatPeriod.Nanoseconds()))
}

func (a Address) openBinlog(ctx context.Context, id string, dump func(*Conn) error) (*Binlog, error) {
	c, err := a.ConnectTo(ctx, id)
	if err != nil {
		return nil, err
	}
	if err = c.prepareDump(); err == nil {
		err = dump(c)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("request the binlog: %w", classify(err))
	}
	b := &Binlog{conn: c, parser: replication.NewBinlogParser()}
	// The library's buffer is empty, because it has not read since the request.
	b.in = bufio.NewReaderSize(c.client.Conn.Conn, 256<<10)
	b.parser.SetFlavor(mysql.MySQLFlavor)
	if c.MariaDB {
		b.parser.SetFlavor(mysql.MariaDBFlavor)
	}
	b.parser.SetVerifyChecksum(true)
	b.parser.SetTimestampStringLocation(time.UTC)
	b.parser.SetRenderJSONAsMySQLText(true)
	b.parser.SetRowsEventDecodeFunc(func(e *replication.RowsEvent, data []byte) error {
		start, err := e.DecodeHeader(data)
		b.body = rowsBody{data: data, start: start}
		return err
	})
	return b, nil
}

// Close ends the connection.
func (b *Binlog) Close() {
	b.conn.Close()
	if b.payload != nil {
		b.payload.decoder.Close()
	}
}

// Idle reports whether no further event arrives within a moment.
func (b *Binlog) Idle() bool {
	if b.payload != nil || b.in.Buffered() > 0 {
		return false
	}
	b.conn.setDeadline(wall.Now().Add(idleTimeout))
	_, err := b.in.Peek(1) // any error other than the timeout comes again
	b.conn.setDeadline(time.Time{})
	return err != nil
}

// Wait waits until Next has something to return. It may report false instead after a signal on interrupt, or at
// the deadline, unless that is zero.
func (b *Binlog) Wait(interrupt <-chan struct{}, deadline time.Time) bool {
	if b.payload != nil || b.in.Buffered() > 0 {
		return true
	}
	b.conn.setDeadline(deadline)
	arrived, interrupted := make(chan struct{}), make(chan bool)
	go func() {
		select {
		case <-interrupt:
			b.conn.setDeadline(wall.Now())
			interrupted <- true
		case <-arrived:
			interrupted <- false
		}
	}()
	_, err := b.in.Peek(1) // any error other than the timeout comes again
	close(arrived)
	defer b.conn.setDeadline(time.Time{})
	isLate := err != nil && !deadline.IsZero() && !wall.Now().Before(deadline)
	return !<-interrupted && !isLate
}

// Next returns the next event or heartbeat. It unpacks compressed transactions. A row event has no
// rows until DecodeRows is called.
func (b *Binlog) Next() (Event, error) {
	e, err := b.nextEvent()
	if err != nil {
		return Event{}, err
	}
	switch event := e.Event.(type) {
	case *replication.RotateEvent:
		b.Offset = Offset{string(event.NextLogName), event.Position}
		return e, nil
	case *replication.FormatDescriptionEvent:
		b.checksums = event.ChecksumAlgorithm == replication.BINLOG_CHECKSUM_ALG_CRC32
	}
	// Some events have no offset.
	b.Offset.Byte = max(b.Offset.Byte, uint64(e.Header.LogPos))
	return e, nil
}

// nextEvent returns the next event, which is never a compressed transaction.
func (b *Binlog) nextEvent() (Event, error) {
	if b.payload != nil {
		return b.nextUnpacked()
	}
	head, rest, err := b.readHead()
	if err != nil {
		return Event{}, err
	}
	b.remember(head)
	if typeOf(head) == replication.TRANSACTION_PAYLOAD_EVENT {
		if b.payload, err = openPayload(head, rest, b.checksums); err != nil {
			return Event{}, b.undecodable(err)
		}
		return b.nextUnpacked()
	}
	if sizeOf(head) < int64(len(head)) {
		return Event{}, b.undecodable(nil)
	}
	e, err := b.read(incoming{head: head, rest: rest, size: sizeOf(head), hasChecksum: b.checksums})
	if err != nil {
		return Event{}, err
	}
	// If the event has filled its last packet, an empty one follows.
	if _, err := rest.Read(make([]byte, 1)); err != io.EOF {
		return Event{}, b.undecodable(err)
	}
	return e, nil
}

// nextUnpacked returns the next event of a compressed transaction. Only the last one has an offset.
func (b *Binlog) nextUnpacked() (Event, error) {
	in, err := b.payload.next()
	if err != nil {
		return Event{}, b.undecodable(err)
	}
	e, err := b.read(in)
	if err != nil {
		return Event{}, err
	}
	hasEnded, err := b.payload.hasEnded()
	if err != nil {
		return Event{}, b.undecodable(err)
	}
	e.Header.LogPos = 0
	if hasEnded {
		e.Header.LogPos = b.payload.end
		b.payload.decoder.Close()
		b.payload = nil
	}
	return e, nil
}

// DecodeRows decodes the rows of a row event. It reports false if that fails, and drops the library's
// error, which quotes the rows.
func (e Event) DecodeRows() bool {
	rows := e.Event.(*replication.RowsEvent)
	if rows.Rows != nil {
		return true
	}
	if e.body.isMissing || rows.DecodeData(e.body.start, e.body.data) != nil {
		rows.Rows = nil // a second source of the table must not take the first rows for all
		return false
	}
	for _, d := range e.body.discarded {
		rows.Rows[d.image][d.column] = d.bytes
	}
	return true
}

// headBytes is the length of the part of an event that is read before its type is known, and that counts for
// a Witness.
const headBytes = 1 << 20

// readHead returns up to headBytes of the next event, and a reader for the remainder.
func (b *Binlog) readHead() (head []byte, rest *message, err error) {
	rest = &message{in: b.in, continues: true}
	if err := rest.nextPacket(); err != nil {
		return nil, nil, err
	}
	packet := make([]byte, min(rest.left, 1+headBytes))
	if _, err := io.ReadFull(rest, packet); err != nil {
		return nil, nil, err
	}
	switch {
	case len(packet) > 0 && packet[0] == mysql.ERR_HEADER:
		return nil, nil, fmt.Errorf("read the binlog: %w", classify(b.conn.client.HandleErrorPacket(packet)))
	case len(packet) <= replication.EventHeaderSize || packet[0] != mysql.OK_HEADER: // as when it shuts down
		return nil, nil, base.WithKind(base.Retry, errEnded)
	}
	return packet[1:], rest, nil
}

var errEnded = errors.New("the server has stopped sending its binlog")

// The places of some fields in the header of an event.
const (
	typeAt   = 4
	sizeAt   = 9
	logPosAt = 13
)

func typeOf(event []byte) replication.EventType { return replication.EventType(event[typeAt]) }

func sizeOf(event []byte) int64 { return int64(binary.LittleEndian.Uint32(event[sizeAt:])) }

func (b *Binlog) parse(raw []byte) (e Event, err error) {
	// The library may panic at a malformed event.
	defer func() {
		if recover() != nil {
			err = b.undecodable(nil)
		}
	}()
	b.body = rowsBody{}
	parsed, err := b.parser.Parse(raw)
	if err != nil {
		return Event{}, b.undecodable(nil)
	}
	return Event{BinlogEvent: parsed, body: b.body}, nil
}

// undecodable returns an error of the connection as it is. It replaces any other, because the library's errors
// quote the values of all columns.
func (b *Binlog) undecodable(err error) error {
	if err != nil && base.KindOf(err) == base.Retry {
		return err
	}
	return fmt.Errorf("the event after byte %d of %s cannot be decoded", b.Offset.Byte, b.Offset.File)
}

// Begins returns the transaction that an event begins, if any. A standalone one has a single
// statement, and no COMMIT. In MySQL, only the statement that follows shows that it is not.
func Begins(e Event) (t Transaction, ok bool) {
	t = Transaction{Time: time.Unix(int64(e.Header.Timestamp), 0), Standalone: true}
	switch event := e.Event.(type) {
	case *replication.GTIDEvent:
		t.GTID = GTID{source: [16]byte(event.SID), number: event.GNO}
		t.setCommitTime(event.ImmediateCommitTimestamp)
	case *replication.GtidTaggedLogEvent:
		t.GTID = GTID{source: [16]byte(event.SID), tag: event.Tag, number: event.GNO}
		t.setCommitTime(event.ImmediateCommitTimestamp)
	case *replication.MariadbGTIDEvent:
		const preparedXA = 64
		t.GTID, t.Standalone, t.XA = GTID{maria: event.GTID}, event.IsStandalone(), event.Flags&preparedXA != 0
	default:
		return Transaction{}, false
	}
	return t, true
}

// Transaction is the result of Begins.
type Transaction struct {
	GTID       GTID
	Time       time.Time
	Standalone bool
	XA         bool // its rows are only prepared
}

// setCommitTime replaces the time of the event's header, which has only seconds, if the server has
// logged another.
func (t *Transaction) setCommitTime(micros uint64) {
	if micros != 0 {
		t.Time = time.UnixMicro(int64(micros))
	}
}

// Mode has the parts of a statement's SQL mode that decide on its effect.
type Mode struct {
	NoBackslashEscapes, ANSIQuotes bool
	Strict                         bool // the statement fails instead of changing a value that does not fit
}

// ModeOf returns the mode under which a statement ran.
func ModeOf(e *replication.QueryEvent) Mode {
	// The variables begin with four bytes of flags under the code 0, and the mode under the code 1.
	const ansiQuotes, noBackslashEscapes, strict = 1 << 2, 1 << 20, 3 << 21
	var mode uint64
	v := e.StatusVars
	if len(v) >= 5 && v[0] == 0 {
		v = v[5:]
	}
	if len(v) >= 9 && v[0] == 1 {
		mode = binary.LittleEndian.Uint64(v[1:])
	}
	return Mode{NoBackslashEscapes: mode&noBackslashEscapes != 0, ANSIQuotes: mode&ansiQuotes != 0,
		Strict: mode&strict != 0}
}
