package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	jobs "github.com/sabot-stream/sabot/run"
)

type place struct{ Row, Seat int32 }

type booking struct {
	At    time.Time
	Names []string
	Last  *place
}

// State of a struct type is shown with its fields, although this program does not have the type.
func TestStructsInState(t *testing.T) {
	bucket := filepath.Join(t.TempDir(), "bucket")
	in := channel.New[pageView]()
	go func() {
		defer in.Close()
		if _, err := in.Send(context.Background(), pageView{time.Unix(1_700_000_000, 0), "a"}); err != nil {
			panic(err)
		}
	}()
	job := sabot.NewJob("bookings")
	sabot.Process(job.Source("visits", in, sabot.EventTime("at")).KeyBy("page"), "book",
		func(p *sabot.Proc[string, pageView, viewCount]) {
			last := sabot.NewValue[booking](p, "last")
			seats := sabot.NewMap[place, []string](p, "seats")
			p.OnRow(func(v pageView) error {
				seat := place{3, 14}
				last.Put(booking{v.At, []string{"Ada", "Bob"}, &seat})
				seats.Put(seat, []string{"Ada"})
				return nil
			})
		}).Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []viewCount) error { return nil }))
	if _, err := jobs.Run(t.Context(), job, jobs.Options{Bucket: bucket, Lanes: 1, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	const value, seat = `{"At":"TIME","Names":["Ada","Bob"],"Last":{"Row":3,"Seat":14}}`, `{"Row":3,"Seat":14}`
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"get", "book", "a"}, []string{value}},
		{[]string{"get", "book", "a", "--json"}, []string{`{"page":"a","last":` + value + `}`}},
		{[]string{"scan", "book.seats"}, []string{seat, `["Ada"]`}},
		{[]string{"scan", "book.seats", "--json"}, []string{`{"page":"a","entry":` + seat + `,"value":["Ada"]}`}},
	} {
		text := transcript(t, append(append([]string{"state"}, c.args...), "--bucket", bucket)...)
		for _, want := range c.want {
			if !strings.Contains(text, want) {
				t.Errorf("%v lacks %s:\n%s", c.args, want, text)
			}
		}
	}
	for _, format := range []string{"jsonl", "csv", "parquet", "arrow"} {
		out := filepath.Join(t.TempDir(), "out."+format)
		text := transcript(t, "state", "export", "book", "--bucket", bucket, "--out", out)
		if !strings.Contains(text, "[exit 0]") {
			t.Errorf("export as %s: %s", format, text)
		}
		body, err := os.ReadFile(out)
		if err != nil || !strings.Contains(string(body), "Ada") {
			t.Errorf("the export as %s lacks the fields: %q, %v", format, body, err)
		}
	}
}
