package servertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Postgres is a server with logical decoding whose superuser, postgres, needs no password.
type Postgres struct {
	addr      string
	dir       string
	programs  string
	as        *syscall.Credential // nil: the user of this process
	server    *exec.Cmd
	databases atomic.Int64
}

// postgresPrograms returns the folder of the Postgres binaries, or "".
func postgresPrograms() string {
	if dir := os.Getenv("SABOT_POSTGRES"); dir != "" {
		return dir
	}
	if path, err := exec.LookPath("initdb"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			return filepath.Dir(path)
		}
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if len(found) == 0 {
		return ""
	}
	return filepath.Dir(found[len(found)-1])
}

// StartPostgres runs an empty server until the test ends. All such servers have the same system
// identifier, which differs from that of each [SharedPostgres].
func StartPostgres(t testing.TB) *Postgres {
	t.Helper()
	s := SharedPostgres{isCopy: true}
	t.Cleanup(s.Stop)
	return s.Get(t)
}

// StartLatestPostgres is like StartPostgres for the newest supported version.
func StartLatestPostgres(t testing.TB) *Postgres {
	t.Helper()
	s := SharedPostgres{Latest: true, isCopy: true}
	t.Cleanup(s.Stop)
	return s.Get(t)
}

// SharedPostgres is a server that a package's tests share. It starts on first use, and TestMain
// must stop it. The zero value is ready to use.
type SharedPostgres struct {
	// Latest selects the newest supported version. By default, the server has the version that
	// SABOT_POSTGRES names, or that the system has installed.
	Latest bool

	isCopy bool
	once   sync.Once
	server *Postgres
	err    error
}

// Get returns the server. It puts the test in the integration tier.
func (s *SharedPostgres) Get(t testing.TB) *Postgres {
	t.Helper()
	tier.Integration(t)
	s.once.Do(func() { s.server, s.err = s.start() })
	if s.err != nil {
		t.Fatal(s.err)
	}
	return s.server
}

// Stop ends the server and removes its data.
func (s *SharedPostgres) Stop() {
	if s.server != nil {
		s.server.Stop()
		_ = os.RemoveAll(s.server.dir) // it is temporary
	}
}

// errMissing reports that the server is not installed.
var errMissing = errors.New("the server is not installed")

func (s *SharedPostgres) start() (*Postgres, error) {
	p := &Postgres{programs: postgresPrograms()}
	if s.Latest {
		p.programs = tier.Find("SABOT_POSTGRES18", "conda/postgres18/bin")
	}
	if p.programs == "" && s.Latest {
		return nil, fmt.Errorf("%w: run make postgres18, or set SABOT_POSTGRES18 to the folder of initdb", errMissing)
	}
	if p.programs == "" {
		return nil, fmt.Errorf("%w: install the package postgresql, or set SABOT_POSTGRES to the folder of initdb",
			errMissing)
	}
	var err error
	if p.addr, err = freeport.New(); err != nil {
		return nil, err
	}
	// Avoid t.TempDir, whose parent is inaccessible to the postgres user.
	if p.dir, err = os.MkdirTemp("", "sabot-postgres-"); err != nil {
		return nil, err
	}
	create := p.initdb
	if s.isCopy {
		create = p.copyTemplate
	}
	if err = p.initialize(create); err == nil {
		err = p.Resume()
	}
	if err != nil {
		p.Stop()
		return nil, errors.Join(fmt.Errorf("start Postgres: %w", err), os.RemoveAll(p.dir))
	}
	return p, nil
}

// initialize creates and configures the data. Postgres refuses to run as root, so root switches to
// another user.
func (p *Postgres) initialize(create func() error) error {
	if os.Getuid() == 0 {
		u, err := user.Lookup("postgres")
		if err != nil {
			u, err = user.Lookup("nobody")
		}
		if err != nil {
			return err
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		if err != nil {
			return err
		}
		gid, err := strconv.ParseUint(u.Gid, 10, 32)
		if err != nil {
			return err
		}
		p.as = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if err := os.Chown(p.dir, int(uid), int(gid)); err != nil {
			return err
		}
	}
	if err := create(); err != nil {
		return err
	}
	settings := map[string]string{
		"listen_addresses":        "'127.0.0.1'",
		"port":                    freeport.Port(p.addr),
		"unix_socket_directories": "''",
		"wal_level":               "logical",
		"max_wal_senders":         "32",
		"max_replication_slots":   "32",
		"fsync":                   "off", // the machine does not crash, only the server
		"shared_buffers":          "'16MB'",
		"full_page_writes":        "off",
		// With hundreds of databases, the default starts ten workers a second.
		"autovacuum_naptime": "'1h'",
		// Otherwise, each replication connection would load it.
		"shared_preload_libraries": "'pgoutput'",
	}
	var text strings.Builder
	for name, value := range settings {
		fmt.Fprintf(&text, "%s = %s\n", name, value)
	}
	return p.append("postgresql.conf", text.String())
}

func (p *Postgres) data() string { return filepath.Join(p.dir, "data") }

func (p *Postgres) append(file, text string) error {
	f, err := os.OpenFile(filepath.Join(p.data(), file), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// Program returns the path of one of the server's programs.
func (p *Postgres) Program(name string) string { return filepath.Join(p.programs, name) }

func (p *Postgres) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(p.Program(program), args...)
	cmd.Dir = p.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.as}
	return cmd
}

// Resume restarts the server with its existing data and waits until it is ready.
func (p *Postgres) Resume() error {
	p.server = p.command("postgres", "-D", p.data())
	// Tests open thousands of connections. Their processes inherit the resolved symbols, and keep
	// the memory that they free instead of faulting it in again.
	p.server.Env = append(os.Environ(), "LD_BIND_NOW=1", "MALLOC_TOP_PAD_=4194304", "MALLOC_TRIM_THRESHOLD_=67108864")
	log, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	p.server.Stderr = log
	if err := p.server.Start(); err != nil {
		return err
	}
	for range 600 {
		var db *pgx.Conn
		if db, err = pgx.Connect(context.Background(), p.URL("postgres")); err == nil {
			return db.Close(context.Background())
		}
		time.Sleep(50 * time.Millisecond)
	}
	return fmt.Errorf("no answer after 30 s: %w\n%s", err, p.Log())
}

// Stop performs an immediate shutdown, which is equivalent to a crash.
func (p *Postgres) Stop() {
	if p.server == nil || p.server.Process == nil {
		return
	}
	_ = p.server.Process.Signal(syscall.SIGQUIT) // it may have ended
	_ = p.server.Wait()                          // returns its exit code
	p.server = nil
}

// ShutDown performs a fast shutdown, and fails the test if that takes longer than limit.
func (p *Postgres) ShutDown(t testing.TB, limit time.Duration) {
	t.Helper()
	process := p.server.Process
	must(t, process.Signal(syscall.SIGINT))
	overdue := time.AfterFunc(limit, func() { _ = process.Signal(syscall.SIGQUIT) }) // it may have ended
	_ = p.server.Wait()                                                              // returns its exit code
	p.server = nil
	if !overdue.Stop() {
		t.Fatalf("the server has not shut down within %v", limit)
	}
}

// URL returns the connection string of a database.
func (p *Postgres) URL(database string) string {
	return fmt.Sprintf("postgres://postgres@%s/%s", p.addr, database)
}

// Log returns the log of the server.
func (p *Postgres) Log() string {
	b, err := os.ReadFile(filepath.Join(p.dir, "log"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Database is an empty database with a connection for the test.
type Database struct {
	t    testing.TB
	URL  string
	Name string
	conn *pgx.Conn
}

// Database creates a database. Its connection ends with the test.
func (p *Postgres) Database(t testing.TB) *Database {
	t.Helper()
	d := &Database{t: t, Name: fmt.Sprintf("test%d", p.databases.Add(1))}
	d.URL = p.URL(d.Name)
	admin := &Database{t: t, URL: p.URL("postgres")}
	create := "create database " + d.Name
	if admin.Int("select current_setting('server_version_num')::int") >= 15_00_00 {
		create += " strategy file_copy" // the default logs 7 MB, which every slot must then read
	}
	admin.Exec(create)
	admin.close()
	t.Cleanup(d.close)
	return d
}

func (d *Database) close() {
	if d.conn != nil {
		_ = d.conn.Close(context.Background()) // the server may be gone
		d.conn = nil
	}
}

// connection returns the open connection, or a new one if the server was restarted.
func (d *Database) connection() *pgx.Conn {
	d.t.Helper()
	if d.conn != nil && d.conn.Ping(context.Background()) != nil {
		d.close()
	}
	if d.conn == nil {
		var err error
		if d.conn, err = pgx.Connect(context.Background(), d.URL); err != nil {
			d.t.Fatal(err)
		}
	}
	return d.conn
}

// Exec executes statements.
func (d *Database) Exec(statements ...string) {
	d.t.Helper()
	for _, s := range statements {
		if _, err := d.connection().Exec(context.Background(), s); err != nil {
			d.t.Fatalf("%s: %v", s, err)
		}
	}
}

// Rows returns the rows of a query as text, their columns separated by commas.
func (d *Database) Rows(query string) []string {
	d.t.Helper()
	out, err := d.connection().Query(context.Background(),
		"select rtrim(ltrim(q::text, '('), ')') from ("+query+") q")
	if err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	rows, err := pgx.CollectRows(out, pgx.RowTo[string])
	if err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	return rows
}

// Int returns the number that a query selects.
func (d *Database) Int(query string) int64 {
	d.t.Helper()
	var n int64
	if err := d.connection().QueryRow(context.Background(), query).Scan(&n); err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	return n
}

// For returns a separate connection to the same database, scoped to t.
func (d *Database) For(t testing.TB) *Database {
	other := &Database{t: t, URL: d.URL, Name: d.Name}
	t.Cleanup(other.close)
	return other
}

// Transact executes a transaction, retrying on deadlock.
func (d *Database) Transact(sql string) {
	d.t.Helper()
	for {
		_, err := d.connection().Exec(context.Background(), sql)
		if err == nil {
			return
		}
		if !strings.Contains(err.Error(), "SQLSTATE 40P01") {
			d.t.Fatalf("%s: %v", sql, err)
		}
		d.close()
	}
}

// DropSlots terminates the database's replication connections and drops their slots.
func (d *Database) DropSlots() {
	d.t.Helper()
	d.Exec(`do $$ begin loop begin
		perform pg_terminate_backend(active_pid), pg_drop_replication_slot(slot_name) from pg_replication_slots
			where database = current_database();
		exit; exception when object_in_use or undefined_object then perform pg_sleep(0.01); end; end loop; end $$`)
}
