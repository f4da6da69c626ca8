package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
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
// waiting. A compressed transaction is decompressed as a whole, in memory.
type Binlog struct {
	// Offset follows the last event that Next has returned, and any transactions that the server
	// has skipped.
	Offset Offset

	conn    *Conn
	in      *bufio.Reader
	parser  *replication.BinlogParser
	pending []*replication.BinlogEvent // the rest of a compressed transaction
	bodies  []rowsBody                 // of the parsed row events that Next has yet to return
	body    rowsBody                   // of the last one that it has returned

	began Offset   // of the last transaction
	first [][]byte // its first events, for a Witness
}

// rowsBody is the part of a row event whose decoding is deferred, because most tables are not
// captured.
type rowsBody struct {
	data  []byte
	start int
}

// OpenBinlog requests all transactions that a set lacks, from the server with the given
// Settings.ID.
func (a Address) OpenBinlog(ctx context.Context, id string, after GTIDs) (*Binlog, error) {
	return a.openBinlog(ctx, id, func(c *Conn) error {
		if c.MariaDB {
			if err := c.exec("set @slave_connect_state = " + literal(after.String())); err != nil {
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

// prepareDump checks the server's id, and sets the variables that a replica would.
func (c *Conn) prepareDump(id string) error {
	if found, err := c.value("select @@" + c.idVariable()); err != nil {
		return err
	} else if found != id {
		return errors.New("two connections have reached different servers, so the url must not lead to a load balancer")
	}
	// The first event precedes the one that says whether there are checksums, so it must have none.
	return c.exec(fmt.Sprintf(`set @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE',
		@master_heartbeat_period = %d, @source_heartbeat_period = %[1]d, @mariadb_slave_capability = 4`,
		heartbeatPeriod.Nanoseconds()))
}

func (a Address) openBinlog(ctx context.Context, id string, dump func(*Conn) error) (*Binlog, error) {
	c, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	if err = c.prepareDump(id); err == nil {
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
	b.parser.SetPayloadDecoderConcurrency(1)
	b.parser.SetRowsEventDecodeFunc(func(e *replication.RowsEvent, data []byte) error {
		start, err := e.DecodeHeader(data)
		b.bodies = append(b.bodies, rowsBody{data, start})
		return err
	})
	return b, nil
}

// Close ends the connection.
func (b *Binlog) Close() { b.conn.Close() }

// Idle reports whether no further event arrives within a moment.
func (b *Binlog) Idle() bool {
	if len(b.pending) > 0 || b.in.Buffered() > 0 {
		return false
	}
	b.conn.setDeadline(wall.Now().Add(idleTimeout))
	_, err := b.in.Peek(1) // any error other than the timeout comes again
	b.conn.setDeadline(time.Time{})
	return err != nil
}

// Wait waits until Next has something to return, or for a signal on interrupt, in which case it may report
// false.
func (b *Binlog) Wait(interrupt <-chan struct{}) bool {
	if len(b.pending) > 0 || b.in.Buffered() > 0 {
		return true
	}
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
	_, _ = b.in.Peek(1) // any error other than the timeout comes again
	close(arrived)
	defer b.conn.setDeadline(time.Time{})
	return !<-interrupted
}

// Next returns the next event or heartbeat. It unpacks compressed transactions. A row event has no
// rows until DecodeRows is called.
func (b *Binlog) Next() (e *replication.BinlogEvent, err error) {
	for len(b.pending) == 0 {
		if e, err = b.receive(); err != nil {
			return nil, err
		}
		b.remember(e)
		payload, ok := e.Event.(*replication.TransactionPayloadEvent)
		if !ok {
			break
		}
		b.pending, e = payload.Events, nil
	}
	if e == nil {
		e, b.pending = b.pending[0], b.pending[1:]
	}
	switch event := e.Event.(type) {
	case *replication.RotateEvent:
		b.Offset = Offset{string(event.NextLogName), event.Position}
		return e, nil
	case *replication.RowsEvent:
		b.body, b.bodies = b.bodies[0], b.bodies[1:]
	}
	// Some events have no offset.
	b.Offset.Byte = max(b.Offset.Byte, uint64(e.Header.LogPos))
	return e, nil
}

// DecodeRows decodes the event that Next has just returned. It reports false if that fails, and
// drops the library's error, which quotes the rows.
func (b *Binlog) DecodeRows(e *replication.RowsEvent) bool {
	if e.DecodeData(b.body.start, b.body.data) != nil {
		e.Rows = nil // a second source of the table must not take the first rows for all
		return false
	}
	return true
}

// readEvent returns the bytes of the next event.
func (b *Binlog) readEvent() ([]byte, error) {
	packet, err := b.readPacket()
	switch {
	case err != nil:
		return nil, base.WithKind(base.Retry, fmt.Errorf("read the binlog: %w", err))
	case len(packet) > 0 && packet[0] == mysql.ERR_HEADER:
		return nil, fmt.Errorf("read the binlog: %w", classify(b.conn.client.HandleErrorPacket(packet)))
	case len(packet) <= replication.EventHeaderSize || packet[0] != mysql.OK_HEADER: // as when it shuts down
		return nil, base.WithKind(base.Retry, errEnded)
	}
	return packet[1:], nil
}

var errEnded = errors.New("the server has stopped sending its binlog")

func (b *Binlog) receive() (e *replication.BinlogEvent, err error) {
	raw, err := b.readEvent()
	if err != nil {
		return nil, err
	}
	// The library may panic at a malformed event, and its errors quote the values of all columns.
	defer func() {
		if recover() != nil || err != nil {
			e, err = nil, fmt.Errorf("the event after byte %d of %s cannot be decoded", b.Offset.Byte, b.Offset.File)
		}
	}()
	return b.parser.Parse(raw)
}

// readPacket reads a message, which continues for as long as its packets have the maximum length.
func (b *Binlog) readPacket() (message []byte, err error) {
	for n := mysql.MaxPayloadLen; n == mysql.MaxPayloadLen; {
		header, err := b.in.Peek(4)
		if err != nil {
			return nil, err
		}
		n = int(binary.LittleEndian.Uint32(header) & 0xFFFFFF) // the last byte is a sequence number
		_, _ = b.in.Discard(4)                                 // they are buffered
		message = slices.Grow(message, n)[:len(message)+n]
		if _, err := io.ReadFull(b.in, message[len(message)-n:]); err != nil {
			return nil, err
		}
	}
	return message, nil
}

// Begins returns the transaction that an event begins, if any. A standalone one has a single
// statement, and no COMMIT. In MySQL, only the statement that follows shows that it is not.
func Begins(e *replication.BinlogEvent) (t Transaction, ok bool) {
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
