package servertest

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
)

// templates has the data of an empty server for each folder of programs, because initdb takes
// seconds. The data is next to the test binary, so the go command removes it.
var templates = struct {
	sync.Mutex
	byPrograms map[string]string
}{byPrograms: map[string]string{}}

// initdb creates the data of a server with a system identifier of its own.
func (p *Postgres) initdb() error {
	cmd := p.command("initdb", "-D", p.data(), "-A", "trust", "-U", "postgres", "--no-sync", "--locale=C", "-E", "UTF8")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w: %s", err, out)
	}
	return nil
}

// copyTemplate is like initdb, but all copies have the same system identifier.
func (p *Postgres) copyTemplate() error {
	templates.Lock()
	defer templates.Unlock()
	if template := templates.byPrograms[p.programs]; template != "" {
		return copyData(template, p.data())
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := p.initdb(); err != nil {
		return err
	}
	template := fmt.Sprintf("%s-postgres-%d-%d", self, os.Getpid(), len(templates.byPrograms))
	if err := copyData(p.data(), template); err != nil {
		return err
	}
	templates.byPrograms[p.programs] = template
	return nil
}

// copyData copies a folder with its owner and permissions, which Postgres checks.
func copyData(from, to string) error {
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the server's files: %w: %s", err, out)
	}
	return nil
}
