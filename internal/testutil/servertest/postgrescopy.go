package servertest

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// sibling returns a server of the same version that has neither data nor a process yet.
func (p *Postgres) sibling(t testing.TB) *Postgres {
	t.Helper()
	other := &Postgres{programs: p.programs, as: p.as, addr: freeAddress(t), dir: p.tempDir(t)}
	t.Cleanup(other.Stop)
	return other
}

func freeAddress(t testing.TB) string {
	t.Helper()
	addr, err := freeport.New()
	must(t, err)
	return addr
}

// tempDir returns a folder that the server's user owns.
func (p *Postgres) tempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "sabot-postgres-")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // it is temporary
	if p.as != nil {
		must(t, os.Chown(dir, int(p.as.Uid), int(p.as.Gid)))
	}
	return dir
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Run runs one of the server's programs, such as pg_dump, and returns its output.
func (p *Postgres) Run(t testing.TB, program string, args ...string) string {
	t.Helper()
	out, err := p.command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", program, err, out)
	}
	return string(out)
}

// Standby starts a streaming replica at another address. It sends feedback through a physical slot, so
// that it can decode its log and synchronize failover slots.
func (p *Postgres) Standby(t testing.TB) *Postgres {
	t.Helper()
	s := p.sibling(t)
	port := freeport.Port(s.addr)
	s.Run(t, "pg_basebackup", "--dbname", p.URL("postgres"), "--pgdata", s.data(), "--write-recovery-conf",
		"--create-slot", "--slot", "standby_"+port, "--checkpoint", "fast", "--no-sync", "--no-manifest")
	must(t, s.append("postgresql.conf", "port = "+port+"\nhot_standby_feedback = on\n"))
	must(t, s.Resume())
	return s
}

// Backup crashes the server, copies its files, and resumes it, like a snapshot of its disk. The copy has
// the same timeline and the same slots. It is not started.
func (p *Postgres) Backup(t testing.TB) *Postgres {
	t.Helper()
	backup := p.sibling(t)
	p.Stop()
	must(t, copyData(p.data(), backup.data()))
	must(t, backup.append("postgresql.conf", "port = "+freeport.Port(backup.addr)+"\n"))
	must(t, p.Resume())
	return backup
}

// Replace crashes another server, and restarts p at its address. A standby is promoted first, and keeps
// what it has received until then.
func (p *Postgres) Replace(t testing.TB, old *Postgres) {
	t.Helper()
	old.Stop()
	if _, err := os.Stat(filepath.Join(p.data(), "standby.signal")); err == nil {
		if p.server == nil {
			must(t, p.Resume())
		}
		p.Promote(t)
	}
	p.Stop()
	p.addr = old.addr
	must(t, p.append("postgresql.conf", "port = "+freeport.Port(p.addr)+"\n"))
	must(t, p.Resume())
}

// Promote turns a standby into a primary. Its connections stay open.
func (p *Postgres) Promote(t testing.TB) {
	t.Helper()
	p.Run(t, "pg_ctl", "promote", "--wait", "--pgdata", p.data())
}

// Open returns a connection to a database that exists already.
func (p *Postgres) Open(t testing.TB, name string) *Database {
	d := &Database{t: t, Name: name, URL: p.URL(name)}
	t.Cleanup(d.close)
	return d
}

// PgBouncer starts a pooler in transaction mode, and returns the URL of a database behind it. Settings
// are further lines of its configuration. It also admits a user with the name of the database.
func (p *Postgres) PgBouncer(t testing.TB, database, settings string) string {
	t.Helper()
	return p.PgBouncerFor(t, p.URL(database), settings)
}

// PgBouncerFor is like PgBouncer for the URL of any local server. It logs in there with the URL's password.
func (p *Postgres) PgBouncerFor(t testing.TB, server, settings string) string {
	t.Helper()
	u, err := url.Parse(server)
	must(t, err)
	database := u.Path[1:]
	password, _ := u.User.Password()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program = "/usr/sbin/pgbouncer"
	}
	dir, addr := p.tempDir(t), freeAddress(t)
	users, config := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini")
	must(t, os.WriteFile(users, fmt.Appendf(nil, "%q %q\n%q \"\"\n", "postgres", password, database), 0o644))
	must(t, os.WriteFile(config, fmt.Appendf(nil, `[databases]
* = host=127.0.0.1 port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = trust
auth_file = %s
pool_mode = transaction
server_round_robin = 1
min_pool_size = 3
%s
`, u.Port(), freeport.Port(addr), users, settings), 0o644))
	cmd := exec.Command(program, config)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: p.as}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: install the package pgbouncer", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // returns its exit code
	})
	tier.Wait(t, "PgBouncer to listen", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return fmt.Sprintf("postgres://postgres@%s/%s", addr, database)
}
