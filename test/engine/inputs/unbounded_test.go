package inputs

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// A job says at its first start that results will never come because its input does not end.
func TestWarnsOfEndlessInput(t *testing.T) {
	books := newLibrary()
	books.add("a", 1, false)
	ends := withoutDiscovery{books} // it does not look for further books
	for name, c := range map[string]struct {
		in      connectors.Source
		until   bool
		running bool // the result changes while rows arrive
		want    string
	}{
		"live":                   {books, true, true, `the rows of "last" are emitted only when the input ends, but the source "books" never ends`},
		"until idle":             {ends, true, true, "the input does not end in a run with --until-idle"},
		"ends":                   {ends, false, true, ""},
		"rows that never change": {books, true, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			job := sabot.NewJob("meters")
			s := job.Source("books", c.in, sabot.EventTime("at"))
			if c.running {
				s = s.KeyBy("meter").Aggregate("sums", sabot.Sum("value").As("value"), sabot.Max("at").As("at"))
			}
			s.Final("last").Sink("out", (&pages{out: map[string][]runtest.Measure{}}).sink())
			bucket := mem.New()
			for _, want := range []string{c.want, ""} { // once is enough
				notices := ""
				opt := run.Options{Store: bucket, UntilIdle: c.until, Notice: func(s string) { notices += s }}
				if _, err := run.Run(t.Context(), job, opt); err != nil {
					t.Fatal(err)
				}
				if warned := strings.Contains(notices, "Warning"); warned != (want != "") || !strings.Contains(notices, want) {
					t.Errorf("the run says %q, want %q", notices, want)
				}
			}
		})
	}
}

type withoutDiscovery struct{ connectors.Source }

func (withoutDiscovery) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{}
}
