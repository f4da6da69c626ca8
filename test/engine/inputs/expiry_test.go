package inputs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

type login struct {
	User string
	At   time.Time
}

type known struct {
	User string
	Is   bool
}

// known reports at the end whether a user has logged in during the last hour.
func knownUsers(p *sabot.Proc[string, login, known]) {
	last := sabot.NewValue[time.Time](p, "last", sabot.TTL(time.Hour))
	end := p.Timer("end", sabot.ByEventTime, func(time.Time) error {
		_, ok := last.Get()
		p.Emit(known{p.Key(), ok})
		return nil
	})
	p.OnRow(func(l login) error {
		last.Put(l.At)
		end.Set(sabot.EndOfTime)
		return nil
	})
}

// At the end of the input, state expires by the latest row of the job, whichever lane that row was in.
func TestExpiredAtTheEnd(t *testing.T) {
	var in strings.Builder
	for i := range 20 {
		fmt.Fprintf(&in, `{"user":"user %d","at":"2026-01-01T12:00:00Z"}`+"\n", i)
	}
	in.WriteString(`{"user":"late riser","at":"2026-01-01T14:00:00Z"}` + "\n")
	dir := t.TempDir()
	path := filepath.Join(dir, "in.jsonl")
	if err := os.WriteFile(path, []byte(in.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, order := range [][]sabot.ProcessOption{nil, {sabot.InTimeOrder()}} {
		for _, lanes := range []int{1, 4} {
			out := filepath.Join(dir, fmt.Sprint(len(order), lanes))
			job := sabot.NewJob("logins")
			logins := job.Source("logins", file.Source{URL: path, Like: login{}}, sabot.EventTime("at", sabot.MaxDelay(time.Minute)))
			sabot.Process(logins.KeyBy("user"), "known", knownUsers, order...).Sink("out", file.Sink{URL: out, Format: file.JSONL})
			if _, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), Lanes: lanes}); err != nil {
				t.Fatal(err)
			}
			text := ""
			files, _ := filepath.Glob(filepath.Join(out, "*.jsonl"))
			for _, f := range files {
				b, err := os.ReadFile(f)
				if err != nil {
					t.Fatal(err)
				}
				text += string(b)
			}
			if strings.Count(text, "false") != 20 || strings.Count(text, "true") != 1 {
				t.Errorf("%d lanes, in time order: %v: got\n%s\nwant true for the late riser alone", lanes, len(order) > 0, text)
			}
		}
	}
}
