// Package mysqltest starts MySQL and MariaDB servers for tests. It is separate from package
// servertest, so that the unit tier does not compile the MySQL client.
package mysqltest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Server is a server of MySQL or MariaDB whose binlog can be captured. Its user root needs no
// password.
type Server struct {
	MariaDB bool
	Addr    string

	dir       string
	id        int64
	server    *exec.Cmd
	databases atomic.Int64
}

// Shared starts the servers of a package's tests. TestMain must stop it.
type Shared struct {
	MariaDB bool

	initialize, start sync.Once
	dir               string
	ids               atomic.Int64
	server            *Server
	err               error

	mu         sync.Mutex
	lent, idle []*Server // all servers of Borrow, and those that no test is using
}

// Get returns the server that the tests share. It puts the test in the integration tier.
func (s *Shared) Get(t testing.TB) *Server {
	t.Helper()
	template := s.template(t)
	s.start.Do(func() { s.server, s.err = s.newServer(template) })
	must(t, s.err)
	return s.server
}

// Start runs an empty server until the test ends.
func (s *Shared) Start(t testing.TB, flags ...string) *Server {
	t.Helper()
	m, err := s.newServer(s.template(t), flags...)
	must(t, err)
	t.Cleanup(func() {
		m.Stop()
		_ = os.RemoveAll(m.dir) // it is temporary
	})
	return m
}

// Borrow returns a server that no other test uses until this one ends. Later tests get it again,
// because a start takes seconds. Unlike the other servers, it has a performance schema.
func (s *Shared) Borrow(t testing.TB) (m *Server) {
	t.Helper()
	template := s.template(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle) > 0 {
		m, s.idle = s.idle[0], s.idle[1:]
	} else {
		var err error
		m, err = s.newServer(template, "--performance-schema=1", "--performance-schema-digests-size=0")
		must(t, err)
		s.lent = append(s.lent, m)
	}
	t.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.idle = append(s.idle, m)
	})
	return m
}

// Stop ends the shared servers, and removes the data of all.
func (s *Shared) Stop() {
	for _, m := range s.lent {
		m.Stop()
	}
	if s.server != nil {
		s.server.Stop()
	}
	if s.dir != "" {
		_ = os.RemoveAll(s.dir) // it is temporary
	}
}

// template returns the folder with the data of an empty server.
func (s *Shared) template(t testing.TB) string {
	t.Helper()
	tier.Integration(t)
	s.initialize.Do(func() { s.dir, s.err = os.MkdirTemp("", "sabot-mysql-") })
	must(t, s.err)
	get := mySQLTemplate
	if s.MariaDB {
		get = mariaDBTemplate
	}
	template, err := get()
	must(t, err)
	return template
}

// A test binary initializes each kind of server only once, because that takes ten seconds.
var (
	mySQLTemplate   = sync.OnceValues(new(Server).createTemplate)
	mariaDBTemplate = sync.OnceValues((&Server{MariaDB: true}).createTemplate)
)

// createTemplate initializes a folder next to the test binary, so that the go command removes it.
func (m *Server) createTemplate() (string, error) {
	program, flags := m.program(), []string{"--initialize-insecure", "--skip-log-bin"}
	if program == "" {
		return "", errors.New("the server is not installed: run make mysql mariadb, or set SABOT_MYSQL and " +
			"SABOT_MARIADB to their programs")
	}
	if m.MariaDB {
		program = filepath.Join(filepath.Dir(program), "../bin/mariadb-install-db")
		flags = []string{"--auth-root-authentication-method=normal", "--skip-test-db"}
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if m.dir, err = os.MkdirTemp(filepath.Dir(self), "mysql-"); err != nil {
		return "", err
	}
	if out, err := exec.Command(program, append(m.flags(), flags...)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, out)
	}
	_ = os.Remove(filepath.Join(m.data(), "auto.cnf")) // MySQL then gives each copy its own UUID
	return m.data(), nil
}

func (s *Shared) newServer(template string, flags ...string) (m *Server, err error) {
	m = &Server{MariaDB: s.MariaDB, id: s.ids.Add(1)}
	m.dir = filepath.Join(s.dir, fmt.Sprint(m.id))
	if m.Addr, err = freeport.New(); err != nil {
		return nil, err
	}
	if err := os.CopyFS(m.data(), os.DirFS(template)); err != nil {
		return nil, err
	}
	return m, m.Resume(flags...)
}

// program returns the path of the server, or "".
func (m *Server) program() string {
	if !m.MariaDB {
		return tier.Find("SABOT_MYSQL", "conda/mysql/bin/mysqld")
	}
	for _, name := range []string{os.Getenv("SABOT_MARIADB"), "mariadbd", "/usr/sbin/mariadbd"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

func (m *Server) data() string { return filepath.Join(m.dir, "data") }

// flags makes the server small and fast. The machine does not crash, only the server.
func (m *Server) flags() []string {
	flags := []string{"--no-defaults", "--datadir=" + m.data(), "--innodb-buffer-pool-size=64M",
		"--innodb-flush-log-at-trx-commit=2", "--innodb-doublewrite=0", "--innodb-use-native-aio=0",
		"--performance-schema=0"}
	// A server that starts deletes the temporary tables in this folder, even those of other servers.
	flags = append(flags, "--tmpdir="+m.dir)
	if u, err := user.Current(); err == nil && u.Uid == "0" {
		flags = append(flags, "--user="+u.Username)
	}
	if m.MariaDB {
		return append(flags, "--innodb-log-file-size=16M", "--innodb-flush-method=nosync", "--debug-no-sync")
	}
	return append(flags, "--innodb-redo-log-capacity=16M", "--innodb-flush-method=nosync", "--mysqlx=0",
		"--innodb-log-writer-threads=0")
}

// Resume restarts the server with its existing data, and waits until it is ready. The flags
// override the defaults.
func (m *Server) Resume(flags ...string) error {
	own := []string{"--bind-address=127.0.0.1", "--port=" + freeport.Port(m.Addr),
		"--socket=" + filepath.Join(m.dir, "socket"), fmt.Sprint("--server-id=", m.id), "--log-bin=binlog",
		"--relay-log=relay", "--sync-binlog=0", "--binlog-row-metadata=FULL", "--max-allowed-packet=64M",
		"--character-set-server=utf8mb4"}
	if m.MariaDB {
		own = append(own, "--binlog-format=ROW", "--log-slave-updates")
	} else {
		own = append(own, "--gtid-mode=ON", "--enforce-gtid-consistency", "--collation-server=utf8mb4_0900_ai_ci")
	}
	log, err := os.OpenFile(filepath.Join(m.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	m.server = exec.Command(m.program(), slices.Concat(m.flags(), own, flags)...)
	m.server.Stderr = log
	if err := m.server.Start(); err != nil {
		return err
	}
	for range 2400 {
		var conn *client.Conn
		if conn, err = m.connect(""); err == nil {
			return conn.Quit()
		}
		time.Sleep(50 * time.Millisecond)
	}
	m.Stop()
	text, _ := os.ReadFile(log.Name())
	return fmt.Errorf("no answer after two minutes: %w\n%s", err, text)
}

func (m *Server) connect(database string) (*client.Conn, error) {
	return client.Connect(m.Addr, "root", "", database, func(c *client.Conn) error {
		return c.SetCollation("utf8mb4_general_ci")
	})
}

// Stop kills the server.
func (m *Server) Stop() {
	if m.server != nil && m.server.Process != nil {
		_ = m.server.Process.Kill() // it may have ended
		_ = m.server.Wait()         // returns its exit code
		m.server = nil
	}
}

// Backup copies the server's files. Restore puts them back, so that the server assigns the same
// GTIDs again.
func (m *Server) Backup(t testing.TB) (restore func()) {
	t.Helper()
	backup := filepath.Join(t.TempDir(), "data")
	m.Stop()
	must(t, errors.Join(os.CopyFS(backup, os.DirFS(m.data())), m.Resume()))
	return func() {
		m.Stop()
		must(t, errors.Join(os.RemoveAll(m.data()), os.CopyFS(m.data(), os.DirFS(backup)), m.Resume()))
	}
}

// Replicate makes the server a replica.
func (m *Server) Replicate(t testing.TB, primary *Server) {
	t.Helper()
	change := "change replication source to source_host = '127.0.0.1', source_port = %s, source_user = 'root', " +
		"source_auto_position = 1"
	if m.MariaDB {
		change = "change master to master_host = '127.0.0.1', master_port = %s, master_user = 'root', " +
			"master_use_gtid = slave_pos"
	}
	m.Session(t, "").Exec(fmt.Sprintf(change, freeport.Port(primary.Addr)), "start replica")
}

// Session is a connection for a test.
type Session struct {
	Server *Server
	Name   string // of its database
	URL    string

	t    testing.TB
	conn *client.Conn
}

// Database creates a database, and returns a session in it.
func (m *Server) Database(t testing.TB) *Session {
	t.Helper()
	name := fmt.Sprint("test", m.databases.Add(1))
	admin := m.Session(t, "")
	admin.Exec("create database " + name)
	admin.Close()
	return m.Session(t, name)
}

// Session returns a session that connects at its first statement, and ends with the test.
func (m *Server) Session(t testing.TB, database string) *Session {
	s := &Session{Server: m, Name: database, URL: "mysql://root@" + m.Addr + "/" + database, t: t}
	t.Cleanup(s.Close)
	return s
}

// Close ends the connection. The next statement opens another.
func (s *Session) Close() {
	if s.conn != nil {
		_ = s.conn.Close() // the server may be gone
		s.conn = nil
	}
}

// Try executes a statement, and returns its rows as text, their columns separated by commas.
func (s *Session) Try(statement string) (rows []string, err error) {
	if s.conn == nil {
		if s.conn, err = s.Server.connect(s.Name); err != nil {
			return nil, err
		}
	}
	result, err := s.conn.Execute(statement)
	if errors.Is(err, mysql.ErrBadConn) {
		s.Close()
	}
	if err != nil || result.Resultset == nil {
		return nil, err
	}
	for _, row := range result.Values {
		values := make([]string, len(row))
		for i, v := range row {
			values[i] = v.String()
			if v.Type == mysql.FieldValueTypeString {
				values[i] = string(v.AsString())
			}
		}
		rows = append(rows, strings.Join(values, ","))
	}
	return rows, nil
}

// Rows is like Try, but fails the test at an error.
func (s *Session) Rows(query string) []string {
	s.t.Helper()
	rows, err := s.Try(query)
	if err != nil {
		s.t.Fatalf("%.300s: %v", query, err)
	}
	return rows
}

// Exec executes statements.
func (s *Session) Exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		s.Rows(statement)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
