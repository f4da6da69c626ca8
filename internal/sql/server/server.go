// Package server serves a session.DB over the Postgres wire protocol.
//
// psql-wire negotiates TLS and frames the messages. This package implements the message loop; see
// ADR 180. Each connection has a goroutine and a client session. A panic ends only its connection.
package server

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	wire "github.com/jeroenrinzema/psql-wire"
	"github.com/jeroenrinzema/psql-wire/pkg/types"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/lobby"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Options configures a server.
type Options struct {
	Users       *Users       // nil: clients need no password
	TLS         *tls.Config  // if set, clients must use TLS
	Connections int          // the most sessions at a time; must be positive
	Memory      int64        // bytes for the cursors and prepared statements of a session; 0 means no limit
	Heap        int64        // live bytes of the process above which large statements fail; 0 means no limit
	Log         *slog.Logger // for defects of the server
	Observer    Observer     // may be nil
}

const (
	maxStartupMessage = 10_000
	startupTimeout    = 10 * time.Second
	writeTimeout      = time.Minute // for a client that does not read its result
	// maxStartupWrites bounds the rounds of negotiation, for each of which psql-wire recurses.
	maxStartupWrites = 32
	// maxWaiting bounds the connections that have not logged in yet, each of which holds some tens
	// of kilobytes.
	maxWaiting = 1024
	// maxReserved is the number of connections that only users with the grant * get, so that they can
	// end the others. A small server reserves a quarter of its connections instead.
	maxReserved = 3
)

type server struct {
	Options
	db *session.DB

	handshake *wire.Server
	lobby     *lobby.Lobby // of the connections that have not logged in, including cancel requests

	heapFull atomic.Bool
	mu       sync.Mutex
	sessions map[uint64]*connection // by their key for cancel requests
}

// Serve accepts clients until ctx ends. It then closes the listener and all connections.
func Serve(ctx context.Context, l net.Listener, db *session.DB, opt Options) error {
	s := &server{Options: opt, db: db, sessions: map[uint64]*connection{}}
	s.lobby = lobby.New(maxWaiting)
	if s.Observer == nil {
		s.Observer = noObserver{}
	}
	quiet := slog.New(slog.DiscardHandler)                   // psql-wire would log queries
	s.handshake, _ = wire.NewServer(nil, wire.Logger(quiet)) // the option cannot fail
	s.handshake.BufferedMsgSize, s.handshake.TLSConfig, s.handshake.CancelRequest = maxStartupMessage, s.TLS, s.cancel
	var connections sync.WaitGroup
	defer connections.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { l.Close() })
	connections.Go(func() { s.watchHeap(ctx) })
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if errors.Is(err, syscall.EMFILE) && s.lobby.Shrink() {
			continue
		}
		if err != nil { // such as a lack of memory, which passes
			s.Log.Warn("cannot accept a connection", "error", err)
			_ = clock.Real().Sleep(ctx, 100*time.Millisecond)
			continue
		}
		s.lobby.Enter(conn)
		connections.Go(func() { s.serve(ctx, conn) })
	}
}

// socket limits the writes before a client has authenticated, and the time of each write.
type socket struct {
	net.Conn
	writesLeft int // negative: any number
}

func (s *socket) Write(p []byte) (int, error) {
	if s.writesLeft == 0 {
		return 0, errors.New("the startup takes too many rounds")
	} else if s.writesLeft > 0 {
		s.writesLeft--
	} else if err := s.SetWriteDeadline(clock.Real().Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return s.Conn.Write(p)
}

func (s *server) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer s.lobby.Leave(conn)
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	defer func() {
		if p := recover(); p != nil {
			s.Log.Error("a connection has panicked", "panic", p, "stack", string(debug.Stack()))
		}
	}()
	_ = conn.SetDeadline(clock.Real().Now().Add(startupTimeout)) // a closed connection fails below
	raw := &socket{conn, maxStartupWrites}
	stream, version, reader, err := s.handshake.Handshake(raw)
	if version == types.VersionCancel && err != nil && len(reader.Msg) == 8 {
		// psql-wire refuses a cancel request that follows a declined offer of TLS, as libpq 17
		// sends it.
		_ = s.cancel(ctx, int32(binary.BigEndian.Uint32(reader.Msg)), int32(binary.BigEndian.Uint32(reader.Msg[4:])))
	}
	if version == types.VersionCancel || err != nil {
		return
	}
	c := newConnection(stream, reader, backend.New(s.db.ClientSession(), s.Memory))
	c.heapFull, c.OnLarge = &s.heapFull, c.markLarge
	defer c.Close()
	defer c.flush()
	c.observer = s.Observer
	c.Signal = func(process uint32, terminate bool) (bool, error) { return s.signal(c, process, terminate) }
	c.Activities = func() []session.Activity { return s.activities(c) }
	key, err := s.start(c, version, stream != net.Conn(raw))
	if err != nil {
		c.sendError("FATAL", err)
		return
	}
	defer s.leave(key)
	s.Observer.LoggedIn()
	defer s.Observer.LoggedOut()
	s.lobby.Leave(conn)
	raw.writesLeft, reader.MaxMessageSize = -1, maxMessage
	_ = conn.SetDeadline(time.Time{})
	c.run(ctx)
}

// start authenticates a client, and applies the settings of its startup message.
func (s *server) start(c *connection, version types.Version, encrypted bool) (key uint64, err error) {
	if version.Major() != 3 {
		return 0, refusal("0A000", "unsupported frontend protocol %d.%d", version.Major(), version.Minor())
	} else if s.TLS != nil && !encrypted {
		return 0, refusal("28000", "this server requires TLS: connect with sslmode=require")
	}
	fields := strings.Split(string(c.reader.Msg), "\x00")
	var unknown []string
	for i := 0; i+1 < len(fields); i += 2 {
		if fields[i] == "user" {
			c.User = strings.ToValidUTF8(fields[i+1], "?")
		}
		if strings.HasPrefix(fields[i], "_pq_.") {
			unknown = append(unknown, fields[i])
		}
	}
	if version.Minor() > 0 || unknown != nil {
		c.send(&pgproto3.NegotiateProtocolVersion{NewestMinorProtocol: 3 << 16, UnrecognizedOptions: unknown})
	}
	if s.Users != nil {
		if err := c.authenticate(s.Users); err != nil {
			return 0, err
		}
	}
	c.send(&pgproto3.AuthenticationOk{})
	c.Settings.SetUser(c.User)
	c.Database = ""
	for i := 0; i+1 < len(fields) && fields[i] != ""; i += 2 {
		if err := c.startupParameter(fields[i], fields[i+1]); err != nil {
			return 0, err
		}
	}
	c.Settings.Keep()
	if c.Database == "" {
		c.Database = c.User
	}
	return s.join(c)
}

func (c *connection) startupParameter(name, value string) error {
	switch {
	case name == "user": // it has been authenticated
	case name == "database":
		c.Database = strings.ToValidUTF8(value, "?")
	case name == "options": // as in -c name=value --name=value
		for option := range strings.FieldsSeq(strings.ReplaceAll(value, `\ `, "\x00")) {
			option = strings.TrimPrefix(strings.TrimPrefix(option, "--"), "-c")
			if option != "" {
				name, value, _ := strings.Cut(strings.ReplaceAll(option, "\x00", " "), "=")
				if err := c.Settings.Set(strings.ReplaceAll(name, "-", "_"), value); err != nil {
					return err
				}
			}
		}
	case !strings.HasPrefix(name, "_pq_."):
		return c.Settings.Set(name, strings.ToValidUTF8(value, "?"))
	}
	return nil
}

// join registers a session, and sends its key to the client.
func (s *server) join(c *connection) (key uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sessions) >= s.Connections {
		return 0, refusal("53300", "the server has reached its limit of %d connections", s.Connections)
	}
	if reserved := min(maxReserved, s.Connections/4); c.isRestricted && len(s.sessions) >= s.Connections-reserved {
		return 0, refusal("53300", "the last %d of the server's %d connections are reserved for users with the "+
			"grant *: close a connection, and try again", reserved, s.Connections)
	}
	var secret [8]byte
	for key == 0 || s.sessions[key] != nil {
		rand.Read(secret[:])
		key = binary.BigEndian.Uint64(secret[:]) >> 1 // a process id is positive
	}
	s.sessions[key] = c
	c.ProcessID = uint32(key >> 32)
	c.activity = session.Activity{ProcessID: c.ProcessID, User: c.User, Database: c.Database, Start: clock.Real().Now()}
	if address, ok := c.stream.RemoteAddr().(*net.TCPAddr); ok {
		c.activity.Client = address.AddrPort()
	}
	c.send(&pgproto3.BackendKeyData{ProcessID: c.ProcessID,
		SecretKey: binary.BigEndian.AppendUint32(nil, uint32(key))})
	return key, nil
}

func (s *server) leave(key uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, key)
}

// cancel interrupts the statement of a session, if it has one.
func (s *server) cancel(_ context.Context, process, secret int32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sessions[uint64(uint32(process))<<32|uint64(uint32(secret))]; c != nil {
		c.interrupt(errCanceled)
	}
	return nil
}

// signal implements session.Session.Signal.
func (s *server) signal(from *connection, process uint32, terminate bool) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.sessions {
		switch {
		case c.ProcessID != process:
			continue
		case !from.controls(c):
			return false, refusal("42501", "permission denied: the connection %d belongs to another user", process)
		case terminate:
			c.terminate()
		default:
			c.interrupt(errCanceled)
		}
		return true, nil
	}
	return false, nil
}
