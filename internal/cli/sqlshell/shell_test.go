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

	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const shellVariable = "SABOT_TEST_SHELL"

func TestMain(m *testing.M) {
	if os.Getenv(shellVariable) == "" {
		os.Exit(m.Run())
	}
	r := Runner{Session: backend.New(session.Open(session.Options{}).Session(), 0), Out: os.Stdout, Err: os.Stderr}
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

// startShell runs the shell on a terminal of 40 lines and 120 columns, up to its first prompt.
func startShell(t *testing.T, pager string) (*terminal, *exec.Cmd) {
	tier.Integration(t)
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Dir = t.TempDir()
	cmd.Env = []string{shellVariable + "=1", "HOME=" + cmd.Dir, "TERM=xterm", "PAGER=" + pager}
	file, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 40, Cols: 120})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	user := &terminal{T: t, file: file}
	user.press("", prompt)
	return user, cmd
}

func TestExpandedDisplay(t *testing.T) {
	user, _ := startShell(t, "")
	const query = "select chr(233) as a_rather_long_name, 123 as n;\r"
	user.press("\\x\r", "is on.", prompt)
	user.press(query, "-[ RECORD 1 ]------+----\r\na_rather_long_name | é\r\nn                  | 123\r\n\r\n", prompt)
	user.press("select 1 where false;\r", "(0 rows)", prompt)
	user.press("\\x auto\r", "too wide", prompt)
	user.press(query, "(1 row)", prompt)
	user.press("select 1, repeat('x', 120);\r", "RECORD 1", prompt)
	user.press("\\x\r", "is off.", prompt)
	user.press("\\x maybe\r", "takes on, off or auto", prompt)
	user.press("create view v as select 1 as n; show create v;\r", "CREATE VIEW v (n) AS\r\nselect 1 as n\r\n", prompt)
}

func TestPager(t *testing.T) {
	user, _ := startShell(t, `read header; echo "paged $header"`)
	user.press("select * from generate_series(1, 34) n;\r", "(34 rows)", prompt)
	user.press("select * from generate_series(1, 35) n;\r", "paged n", prompt)
	user.press("select repeat('x', 120) as wide;\r", "paged wide", prompt)
	// Leaving the pager ends the query, but not the transaction.
	user.press("begin; select * from generate_series(1, 9000000000) n;\r", "paged n", "sabot*> ")

	user, _ = startShell(t, "no-such-pager")
	user.press("select repeat('x', 120);\r", "Set PAGER", prompt)
}

func TestShell(t *testing.T) {
	user, cmd := startShell(t, "")
	user.press("create table fruits as\rselect 'a;\rb' as variety;\r", "SELECT 1", "Time: ", prompt)
	user.press("select vari\t from fru\t;\r", `a;\nb`, "(1 row)", prompt)
	user.press("\x1b[A\r", `a;\nb`, "(1 row)", prompt)
	user.press("\\d\r", "public | fruits | table", prompt)
	user.press("\\d fruits\r", "variety | text", prompt)
	user.press("select upper('éü') || '語';\r", "ÉÜ語", prompt)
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
	got, db := "", session.Open(session.Options{Bucket: bucket})
	r := Runner{Session: backend.New(db.Session(), 0), Format: session.CSV, Out: writerFunc(func(p []byte) {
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
	db := session.Open(session.Options{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	got := ""
	r := Runner{Session: backend.New(db.Session(), 0), Format: session.CSV, Out: writerFunc(func(p []byte) {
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
