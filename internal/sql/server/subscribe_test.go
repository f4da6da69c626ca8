package server

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// serveNotes starts a server over the job "shop". add lets that job read a line of JSON.
func serveNotes(t *testing.T) (address string, add func(name, line string)) {
	bucket, folder := mem.New(), t.TempDir()
	add = func(name, line string) {
		job := sqljob.Parse("shop.sql", `
			create table lines (n int, note text) with (connector = 'file', url = '${IN}/*.json', watch = '1s');
			create materialized view notes with (history = '1h') as table lines`, map[string]string{"IN": folder})
		err := os.WriteFile(filepath.Join(folder, name+".json"), []byte(line+"\n"), 0o600)
		if err == nil {
			_, err = run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return serveBucket(t, bucket, "", Options{}), add
}

// messages receives each CopyData message.
type messages chan string

func (m messages) Write(p []byte) (int, error) {
	m <- string(p)
	return len(p), nil
}

// refusesToFetchInParts asks for the first rows of a subscription, as a driver with a fetch size does.
func refusesToFetchInParts(t *testing.T, c *pgconn.PgConn) {
	t.Helper()
	c.Frontend().Send(&pgproto3.Parse{Query: "subscribe shop.notes"})
	c.Frontend().Send(&pgproto3.Bind{})
	c.Frontend().Send(&pgproto3.Execute{MaxRows: 10})
	c.Frontend().Send(&pgproto3.Sync{})
	if err := c.Frontend().Flush(); err != nil {
		t.Fatal(err)
	}
	const advice = "SUBSCRIBE has no end, so its rows cannot be fetched in parts: use COPY (SUBSCRIBE ...) TO STDOUT"
	got := ""
	for {
		message, err := c.ReceiveMessage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		switch m := message.(type) {
		case *pgproto3.ErrorResponse:
			got = m.Message
		case *pgproto3.ReadyForQuery:
			if got != advice {
				t.Fatalf("the error is %q, want %q", got, advice)
			}
			return
		}
	}
}

func TestCopySubscription(t *testing.T) {
	tier.Integration(t)
	address, add := serveNotes(t)
	add("first", `{"n": 1, "note": "a\tb\\"}`)
	c, lines, ended := connect(t, address), make(messages, 10), make(chan error, 1)
	start := func(statement string, w io.Writer) {
		go func() {
			_, err := c.PgConn().CopyTo(t.Context(), w, statement)
			ended <- err
		}()
	}
	next := func(pattern string) (checkpoint string) {
		t.Helper()
		select {
		case line := <-lines:
			if !regexp.MustCompile(`^` + pattern + "\n$").MatchString(line) {
				t.Fatalf("got the line %q, want %s", line, pattern)
			}
			return regexp.MustCompile(`^\d*`).FindString(line)
		case err := <-ended:
			t.Fatalf("COPY has ended: %v", err)
			return ""
		}
	}
	cancel := func() {
		t.Helper()
		if err := c.PgConn().CancelRequest(t.Context()); err != nil || stateOf(<-ended) != "57014" {
			t.Fatalf("COPY was not canceled: %v", err)
		}
	}
	refusesToFetchInParts(t, c.PgConn())
	start("copy (subscribe shop.notes) to stdout", lines)
	next(`\d+\tinsert\t1\ta\\tb\\\\`)
	first := next(`\d+\tcommit\t\\N\t\\N`)
	add("second", `{"note": "x,\"y\""}`)
	next(`\d+\tinsert\t\\N\tx,"y"`)
	next(`\d+\tcommit\t\\N\t\\N`)
	cancel()

	start("copy (subscribe shop.notes after "+first+") to stdout with (format csv, header)", lines)
	next(`_checkpoint,_op,n,note`)
	next(`\d+,insert,,"x,""y"""`)
	next(`\d+,commit,,`)
	cancel()
}

func TestSubscriptionAsRows(t *testing.T) {
	tier.Integration(t)
	address, add := serveNotes(t)
	add("first", `{"n": 20}`)
	c := connect(t, address)
	rows, err := c.Query(t.Context(), "subscribe select sum(n) + $1 from shop.notes", 1)
	if err != nil {
		t.Fatal(err)
	}
	var checkpoint, sum int64
	var op string
	if !rows.Next() || rows.Scan(&checkpoint, &op, &sum) != nil || checkpoint == 0 || op != "insert" || sum != 21 {
		t.Errorf("got %d, %s, %d: %v", checkpoint, op, sum, rows.Err())
	}
	if err := c.PgConn().CancelRequest(t.Context()); err != nil {
		t.Fatal(err)
	}
	rows.Close()
	if stateOf(rows.Err()) != "57014" {
		t.Errorf("after a cancel request: got %v", rows.Err())
	}
}

// A subscription without changes would otherwise hold the connection of a client that has left
// forever.
func TestIdleSubscriptionNoticesThatItsClientHasLeft(t *testing.T) {
	stream, client := net.Pipe()
	client.Close()
	out := &liveRows{sender: &sender{stream: stream}, session: session.Open(session.Options{}).Session()}
	if err := out.Idle(); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the error of a write", err)
	}
}
