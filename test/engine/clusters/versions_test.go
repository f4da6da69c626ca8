package clusters

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sqljob"
)

// Each key gets two versions for each minute, and a worker fails between them. The second one must
// win.
func TestVersionsSurviveTheLossOfAWorker(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const keys, minutes = 20, 3
		dir, sink := t.TempDir(), &commitLog{}
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			s := sqljob.New(job)
			s.Exec("j.sql", `create table prices (at timestamptz, k bigint primary key, price bigint, watermark for at as at)
				with (connector = 'file', url = '`+dir+`/*.jsonl', watch = '1s', order = 'name', debezium = true)`)
			s.Query("q", `select p.price from changes(prices) c join prices for system_time as of c._change_time p using (k)
				where c.price < 0`).Sink("out", sink)
			return job
		})
		leader, victim := c.Coordinator(), c.Worker("w0")
		c.Worker("w1")
		wait := func(what string, ok func(*pb.Manifest) bool) {
			c.Wait(leader, what, func(m *pb.Manifest) bool {
				time.Sleep(time.Second) // in virtual time
				return ok(m)
			})
		}
		wait("all workers", func(m *pb.Manifest) bool { return len(m.Groups) == 2 })
		var want []string
		for minute := range minutes + 1 {
			at, text := time.Date(1999, 1, 1, 0, minute, 0, 0, time.UTC), ""
			for k := range keys {
				const event = `{"op":"u","after":{"at":%q,"k":%d,"price":%d}}` + "\n"
				if minute > 0 {
					price := 100*minute + k
					text += fmt.Sprintf(event, at.Add(-time.Minute).Format(time.RFC3339), k, price)
					want = append(want, fmt.Sprint(price))
				}
				text += fmt.Sprintf(event, at.Format(time.RFC3339), k, -1)
			}
			synctest.Wait() // nothing reads the file while it is being written
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(minute, ".jsonl")), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			wait("the watermark", func(m *pb.Manifest) bool { return checkpoint.Watermark(m) == base.TimeOf(at) })
			victim.Kill()
			victim = c.Worker(fmt.Sprint("successor", minute))
		}
		wait("the publication", func(m *pb.Manifest) bool { return len(m.Outputs) == 0 })
		got := strings.FieldsFunc(strings.Join(sink.commits, ""), func(r rune) bool { return strings.ContainsRune("[ ]", r) })
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the sink has %v, want %v", got, want)
		}
	})
}
