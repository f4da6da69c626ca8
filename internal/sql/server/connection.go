package server

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jeroenrinzema/psql-wire/pkg/buffer"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

const protocolViolation sqlstate.Code = "08P01"

var (
	errCanceled   = refusal(sqlstate.QueryCanceled, "canceling statement due to user request")
	errTerminated = refusal("57P01", "terminating connection due to administrator command")
)

// connection is the state of one client. Other goroutines only call interrupt and terminate, and read
// its activity.
type connection struct {
	*backend.Session
	*sender
	reader   *buffer.Reader
	heapFull *atomic.Bool
	isLarge  atomic.Bool                             // a full heap cancels the current message
	cancel   atomic.Pointer[context.CancelCauseFunc] // of the current message
	reported map[string]string                       // the settings as the client knows them
	source   string                                  // the text that the positions of errors refer to
	observer Observer

	stall stall // only watchHeap uses it

	terminated   atomic.Bool
	isRestricted bool // its user lacks the grant *

	activityMu sync.Mutex
	activity   session.Activity
}

func newConnection(stream net.Conn, reader *buffer.Reader, sess *backend.Session) *connection {
	c := &connection{Session: sess, sender: &sender{stream: stream}, reader: reader, reported: map[string]string{}}
	sess.Warn = c.sendWarning
	sess.Notify = c.sendNotice
	sess.IsRemote = true
	return c
}

// interrupt cancels the current statement, if there is one.
func (c *connection) interrupt(cause error) {
	if cancel := c.cancel.Load(); cancel != nil {
		(*cancel)(cause)
	}
}

// terminate ends the connection, whether it is busy or idle.
func (c *connection) terminate() {
	c.terminated.Store(true)
	c.interrupt(errTerminated)
	_ = c.stream.SetReadDeadline(time.Unix(1, 0)) // a closed connection ends the read too
	// A client that has stopped reading blocks the last messages. If it has left, Close has no effect.
	time.AfterFunc(time.Second, func() { _ = c.stream.Close() })
}

// run handles messages until the client leaves or violates the protocol.
func (c *connection) run(ctx context.Context) {
	c.ready()
	for skipping := false; c.err == nil; {
		message, err := c.receive()
		if c.terminated.Load() {
			err = errTerminated
		}
		if _, done := message.(*pgproto3.Terminate); done {
			return
		} else if err != nil {
			c.sendError("FATAL", err)
			return
		}
		// After an error in an extended query, the protocol ignores all messages up to Sync.
		_, isSync := message.(*pgproto3.Sync)
		if skipping && !isSync {
			continue
		}
		err = c.handle(ctx, message)
		if c.terminated.Load() {
			c.sendError("FATAL", errTerminated)
			return
		}
		if err != nil {
			c.Fail()
			c.sendError("ERROR", err)
			c.flush()
		}
		_, isQuery := message.(*pgproto3.Query)
		skipping = err != nil && !isQuery
		if isSync || isQuery {
			c.ready()
		}
	}
}

func (c *connection) receive() (m pgproto3.FrontendMessage, err error) {
	timeout, state := "idle_session_timeout", sqlstate.Code("57P05")
	if c.Status() != 'I' {
		timeout, state = "idle_in_transaction_session_timeout", "25P03"
	}
	if d := c.Settings.Duration(timeout); d > 0 {
		_ = c.stream.SetReadDeadline(clock.Real().Now().Add(d)) // a closed connection fails below
		defer c.stream.SetReadDeadline(time.Time{})
	}
	if c.terminated.Load() { // the deadline that terminate has set may have been replaced
		return nil, errTerminated
	}
	kind, _, err := c.reader.ReadTypedMsg()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, refusal(state, "the connection has exceeded its %s", timeout)
	}
	if errors.Is(err, buffer.ErrMessageSizeExceeded) {
		return nil, refusal("54000", "a message may have at most %d bytes", maxMessage)
	} else if err != nil {
		return nil, err
	}
	switch kind {
	case 'Q':
		m = &pgproto3.Query{}
	case 'P':
		m = &pgproto3.Parse{}
	case 'B':
		m = &pgproto3.Bind{}
	case 'D':
		m = &pgproto3.Describe{}
	case 'E':
		m = &pgproto3.Execute{}
	case 'C':
		m = &pgproto3.Close{}
	case 'H':
		m = &pgproto3.Flush{}
	case 'S':
		m = &pgproto3.Sync{}
	case 'X':
		m = &pgproto3.Terminate{}
	}
	if m == nil || m.Decode(c.reader.Msg) != nil {
		return nil, refusal(protocolViolation, "invalid message of type %q", rune(kind))
	}
	return m, nil
}

func (c *connection) handle(ctx context.Context, message pgproto3.FrontendMessage) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.cancel.Store(&cancel)
	if c.terminated.Load() { // terminate may have canceled only the previous message
		return errTerminated
	}
	defer watchPeer(c.stream, c.reader.Buffer.(*bufio.Reader), cancel)()
	c.isLarge.Store(false)
	if c.Held() > inline.SmallBytes {
		c.markLarge()
	}
	c.source = ""
	if err := decodeMessage(message, c.Settings.Encoding()); err != nil {
		return err
	}
	switch m := message.(type) {
	case *pgproto3.Query:
		return c.query(ctx, m.String)
	case *pgproto3.Parse:
		return c.parse(ctx, m)
	case *pgproto3.Bind:
		return c.bind(m)
	case *pgproto3.Describe:
		return c.describe(m)
	case *pgproto3.Execute:
		return c.execute(ctx, m)
	case *pgproto3.Close:
		c.send(&pgproto3.CloseComplete{})
		if m.ObjectType == 'S' {
			c.CloseStatement(m.Name)
		} else {
			c.ClosePortal(m.Name)
		}
	case *pgproto3.Flush:
		c.flush()
	}
	return nil
}

// reportedSettings are those whose changes Postgres announces.
var reportedSettings = strings.Fields(`application_name client_encoding DateStyle default_transaction_read_only
	in_hot_standby integer_datetimes IntervalStyle is_superuser server_encoding server_version session_authorization
	standard_conforming_strings TimeZone`)

func (c *connection) ready() {
	c.Sync()
	for _, name := range reportedSettings {
		value := c.Settings.Value(name)
		if known, ok := c.reported[name]; !ok || known != value {
			c.reported[name] = value
			c.send(&pgproto3.ParameterStatus{Name: name, Value: c.messageField(value)})
		}
	}
	c.noteIdle()
	c.send(&pgproto3.ReadyForQuery{TxStatus: c.Status()})
	c.flush()
}

func (c *connection) sendError(severity string, err error) {
	m := &pgproto3.ErrorResponse{Severity: severity, SeverityUnlocalized: severity, Code: "08006", Message: err.Error()}
	if e, ok := errors.AsType[*session.Error](err); ok {
		m.Code, m.Message = string(e.State), e.Message
		hasPosition := e.WrongStatement() || (e.State.IsInvalidInput() && e.Offset > 0)
		if e.Source == c.source && c.source != "" && hasPosition {
			m.Position = int32(utf8.RuneCountInString(e.Source[:e.Offset]) + 1)
		}
	} else if e, ok := errors.AsType[*parser.Error](err); ok {
		m.Code, m.Message = string(e.State), e.Message
	}
	if m.Message == backend.ChangedResultType {
		m.Routine = changedResultTypeRoutine
	}
	m.Message = c.messageField(m.Message)
	c.observer.Failed(m.Code)
	c.send(m)
}

func (c *connection) sendWarning(message string) {
	const severity, code = "WARNING", "01000"
	c.send(&pgproto3.NoticeResponse{Severity: severity, SeverityUnlocalized: severity, Code: code,
		Message: c.messageField(message)})
}

// sendNotice sends a message at once, while its statement is still running.
func (c *connection) sendNotice(message string) {
	const severity, code = "NOTICE", "00000"
	c.send(&pgproto3.NoticeResponse{Severity: severity, SeverityUnlocalized: severity, Code: code,
		Message: c.messageField(message)})
	c.flush()
}

// messageField returns a text that may quote user data as a field of the protocol, which ends at a zero byte.
func (c *connection) messageField(text string) string {
	text = strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", `\0`), "?")
	field, _ := c.Settings.Encoding().Encode([]byte(text), 0) // question marks are better than no message
	return string(field)
}

// query runs a simple query. As in Postgres, a syntax error prevents all its statements.
func (c *connection) query(ctx context.Context, text string) error {
	c.source = text
	c.noteActive(text)
	statements, err := c.Parse(ctx, "query", text)
	if err == nil && statements == nil {
		c.send(&pgproto3.EmptyQueryResponse{})
	}
	for i := 0; err == nil && i < len(statements); i++ {
		if err = context.Cause(ctx); err == nil || i == 0 {
			out := &rows{sender: c.sender, session: c.Session.Session, formats: c.formatsOf(statements[i])}
			began := clock.Real().Now()
			err = c.ExecInQuery(ctx, statements[i], statements[i+1:], out.outputFor(statements[i]))
			c.observe(statements[i], began)
		}
	}
	return err
}

// formatsOf returns the formats of a simple query's columns. They are text, except from a binary cursor.
func (c *connection) formatsOf(st session.Statement) []int16 {
	if fetch, ok := st.Tree.(*parser.Fetch); ok {
		if cursor, err := c.Portal(fetch.Name); err == nil {
			return cursor.Formats
		}
	}
	return nil
}

func (c *connection) parse(ctx context.Context, m *pgproto3.Parse) error {
	c.source = m.Query
	c.noteActive(m.Query)
	statements, err := c.Parse(ctx, "query", m.Query)
	if err != nil {
		return err
	} else if len(statements) > 1 {
		return refusal(sqlstate.SyntaxError, "cannot insert multiple commands into a prepared statement")
	}
	declared := make([]arrow.DataType, len(m.ParameterOIDs))
	for i, oid := range m.ParameterOIDs {
		const unknown = 705
		switch t, isArray := pgtypes.Find(oid); {
		case oid == 0 || oid == unknown:
			m.ParameterOIDs[i] = 0
		case t.OID == 0 && oid >= pgtypes.FirstUserOID:
			// It is an enum. The use of the parameter tells which one.
		case t.OID == 0:
			return refusal(sqlstate.Unsupported, "the type of parameter $%d is not supported: it has the OID %d",
				i+1, oid)
		case isArray:
			declared[i] = types.ListOf(t.Column)
		default:
			declared[i] = t.Column
		}
	}
	p, err := c.Prepare(ctx, m.Name, append(statements, session.Statement{})[0], declared)
	if err != nil {
		return err
	}
	p.OIDs = m.ParameterOIDs
	c.send(&pgproto3.ParseComplete{})
	return nil
}

// parameterOID returns the declared type of a parameter, or else the inferred one.
func parameterOID(p *backend.Prepared, i int) uint32 {
	oid, _, _ := pgtypes.Describe(p.Types[i])
	if i < len(p.OIDs) {
		return cmp.Or(p.OIDs[i], oid)
	}
	return oid
}

// maxParameterText leaves room for a message that is full of bytea, whose text is twice as long.
const maxParameterText = 4 * maxMessage

// decodeParameter converts a parameter from its binary form to its text form.
func decodeParameter(p *backend.Prepared, i int, data []byte) (text string, ok bool) {
	t, isArray := pgtypes.Find(parameterOID(p, i))
	if t.OID == 0 { // an enum
		t, isArray = pgtypes.Of(p.Types[i])
	}
	if isArray {
		return decodeArray(t, data)
	}
	return decode(t, data)
}

func (c *connection) bind(m *pgproto3.Bind) error {
	p, err := c.Statement(m.PreparedStatement)
	if err != nil {
		return err
	}
	if len(m.Parameters) != len(p.Types) {
		return refusal(protocolViolation, "the statement has %d parameters, not %d", len(p.Types), len(m.Parameters))
	}
	if !validFormats(m.ParameterFormatCodes, len(p.Types)) ||
		(p.Columns != nil && !validFormats(m.ResultFormatCodes, len(p.Columns))) {
		return refusal(protocolViolation, "the format codes do not match the parameters and columns")
	}
	values, size := make([]*string, len(m.Parameters)), 0
	for i, data := range m.Parameters {
		if data == nil {
			continue
		}
		text, ok := string(data), true
		if isBinary(m.ParameterFormatCodes, i) {
			if text, ok = decodeParameter(p, i, data); !ok {
				return refusal("22P03", "parameter $%d has an invalid binary form", i+1)
			}
		}
		if text, err = c.Settings.Encoding().Decode(text); err != nil {
			return err
		}
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return refusal("22021", "parameter $%d is not valid UTF-8 text", i+1)
		}
		size += len(text)
		if size > maxParameterText { // ten bytes of a binary numeric can stand for 131,072 digits
			return refusal(sqlstate.TooComplex, "the parameters take more than %d bytes as text", maxParameterText)
		}
		values[i] = &text
	}
	portal, err := c.Bind(m.DestinationPortal, p, values)
	if err != nil {
		return err
	}
	portal.Formats = m.ResultFormatCodes
	c.send(&pgproto3.BindComplete{})
	return nil
}

func (c *connection) describe(m *pgproto3.Describe) error {
	if m.ObjectType != 'S' {
		p, err := c.Portal(m.Name)
		if err == nil {
			err = c.describeRows(p.Columns, p.Formats, c.Settings)
		}
		return err
	}
	p, err := c.Statement(m.Name)
	if err != nil {
		return err
	}
	oids := make([]uint32, len(p.Types))
	for i := range oids {
		oids[i] = parameterOID(p, i)
	}
	c.send(&pgproto3.ParameterDescription{ParameterOIDs: oids})
	return c.describeRows(p.Columns, nil, c.Settings)
}

func (c *connection) execute(ctx context.Context, m *pgproto3.Execute) error {
	p, err := c.Portal(m.Portal)
	if err != nil {
		return err
	} else if p.Tree == nil {
		c.send(&pgproto3.EmptyQueryResponse{})
		return nil
	}
	c.source = p.Source
	c.noteActive(p.Source)
	defer c.observe(p.Statement, clock.Real().Now())
	out := &rows{sender: c.sender, session: c.Session.Session, described: true, columns: p.Columns, formats: p.Formats}
	suspended, err := c.Execute(ctx, p, int64(max(0, int32(m.MaxRows))), out.outputFor(p.Statement))
	if suspended {
		c.send(&pgproto3.PortalSuspended{})
	}
	return err
}
