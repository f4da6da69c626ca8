//go:build unix

package sqlshell

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creack/pty"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/backend"
	"github.com/sabot-stream/sabot/sql/sqljob"
)

const shellVariable = "SABOT_TEST_SHELL"

func TestMain(m *testing.M) {
	if os.Getenv(shellVariable) == "" {
		os.Exit(m.Run())
	}
	r := Runner{Session: backend.New(sql.Open(sql.Options{}).Session(), 0), Out: os.Stdout, Err: os.Stderr}
	if err := r.Shell(context.Background()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// terminal is the user's end of a pseudo-terminal.
type terminal struct {
	*testing.T
	file   *os.File
	unread []byte
}

// prompt is where the editor, which has put the terminal into raw mode, starts to read.
const prompt = "sabot> "

// press types keys, and waits for each of the strings in turn.
func (t *terminal) press(keys string, texts ...string) {
	t.Helper()
	t.file.WriteString(keys)
	for _, text := range texts {
		for !bytes.Contains(t.unread, []byte(text)) {
			chunk := make([]byte, 4096)
			n, err := t.file.Read(chunk)
			if err != nil {
				t.Fatalf("after %q, there is no %q in %q: %v", keys, text, t.unread, err)
			}
			t.unread = append(t.unread, chunk[:n]...)
		}
		_, t.unread, _ = bytes.Cut(t.unread, []byte(text))
	}
}

func replaceFile(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(name+".new", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(name+".new", name); err != nil {
		t.Fatal(err)
	}
}

func TestShell(t *testing.T) {
	tier.Integration(t)
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Dir = t.TempDir()
	cmd.Env = []string{shellVariable + "=1", "HOME=" + cmd.Dir, "TERM=xterm"}
	file, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 40, Cols: 120})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	user := &terminal{T: t, file: file}
	user.press("", prompt)
	user.press("create table fruits as\rselect 'a;\rb' as variety;\r", "SELECT 1", "Time: ", prompt)
	user.press("select vari\t from fru\t;\r", `a;\nb`, "(1 row)", prompt)
	user.press("\x1b[A\r", `a;\nb`, "(1 row)", prompt)
	user.press("\\d\r", "public | fruits | table", prompt)
	user.press("\\d fruits\r", "variety | text", prompt)
	user.press("select varity from fruits;\r", `did you mean "variety"`, prompt)
	user.press("select count(*) from fruits, (values (1), (2)), generate_series(1, 9000000000);\r", "Running for",
		"rows read")
	user.press("\x03", "Canceled.", prompt)

	replaceFile(t, filepath.Join(cmd.Dir, "n.csv"), "n\n41\n")
	user.press("subscribe select sum(n) from 'n.csv';\r", "Ctrl-C to stop", " 41")
	replaceFile(t, filepath.Join(cmd.Dir, "n.csv"), "n\n41\n1\n")
	user.press("", "\x1b[6F", " 42") // in place
	user.press("\x03", prompt)
	user.press("select count(*) + 6 as alive from fruits;\r", "  7", "(1 row)", prompt)
	user.press("\\q\r")
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	history, err := os.ReadFile(filepath.Join(cmd.Dir, ".sabot_history"))
	if !bytes.Contains(history, []byte("alive")) {
		t.Errorf("the history is %q, %v", history, err)
	}
}

type writerFunc func([]byte)

func (w writerFunc) Write(p []byte) (int, error) {
	w(p)
	return len(p), nil
}

func TestSubscribeFollowsAJob(t *testing.T) {
	tier.Integration(t)
	bucket := mem.New()
	job := sqljob.Parse("shop.sql", "create materialized view v as select 7 as n", nil)
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	got, db := "", sql.Open(sql.Options{Bucket: bucket})
	r := Runner{Session: backend.New(db.Session(), 0), Format: sql.CSV, Out: writerFunc(func(p []byte) {
		if got += string(p); strings.Contains(got, "commit") {
			stop()
		}
	})}
	err := r.Script(ctx, "", "subscribe shop.v")
	want := regexp.MustCompile(`^_checkpoint,_op,n\n\d+,insert,7\n\d+,commit,\n$`)
	if err != nil || !want.MatchString(got) {
		t.Errorf("got %q, %v, want %s", got, err, want)
	}
}

func TestSubscribePrintsChanges(t *testing.T) {
	tier.Integration(t)
	db := sql.Open(sql.Options{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	got := ""
	r := Runner{Session: backend.New(db.Session(), 0), Format: sql.CSV, Out: writerFunc(func(p []byte) {
		if got += string(p); strings.Contains(got, "delete") {
			stop()
		} else if err := db.Session().Run(ctx, "", "update t set a = 5 where a = 2", &backend.Result{}); err != nil {
			t.Error(err)
		}
	})}
	err := r.Script(ctx, "",
		"create table t (a int); insert into t values (1), (2), (2); subscribe select a from t order by a")
	want := "a,_op\n1,insert\n2,insert\n2,insert\n2,delete\n2,delete\n5,insert\n5,insert\n"
	if got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
