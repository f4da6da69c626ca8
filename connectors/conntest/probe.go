package conntest

import (
	"io"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// probeEnd checks that a connectors.EndProber reaches the end of an unbounded split, but not before
// it has returned all rows.
func (s *suite) probeEnd(t *testing.T) {
	for i, sp := range s.splits {
		r := s.begin(t, s.schema, i, "", 7)
		if p, ok := r.reader.(connectors.EndProber); ok && !sp.Bounded {
			p.ProbeEnd()
			for began := time.Now(); r.step(t, t.Context()) && !p.ReachedEnd(); r.wait() {
				if time.Since(began) > timeout {
					t.Fatalf("split %q has not reached the end of a probe after %d rows", sp.ID, len(r.content.rows))
				}
			}
			if got, want := len(r.content.rows), len(s.contents[i].rows); got < want {
				t.Errorf("split %q has reached the end of a probe after %d of its %d rows", sp.ID, got, want)
			}
		}
		r.close(t)
	}
}

// Probing checks the readers of an endless source, which must implement connectors.EndProber and
// connectors.Notifier. Each probe must cover the row that write has just committed, and must end
// although the test polls only when it is woken. The source's splits must exist, and start without
// rows.
func Probing(t *testing.T, source connectors.Source, write func(...Row)) {
	t.Helper()
	schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{Env: env()})
	if err != nil {
		t.Fatalf("Describe: %v", err)
	}
	s := &suite{open: func() connectors.Source { return source }, schema: schema}
	defer s.close(t)
	var readers []*probedReader
	for _, sp := range splits {
		r, err := source.Open(t.Context(), s.request(schema, sp, "", 2))
		if err != nil {
			t.Fatalf("Open split %q: %v", sp.ID, err)
		}
		defer r.Close()
		readers = append(readers, newProbedReader(t, r))
	}
	written, read := int64(0), int64(0)
	for _, n := range []int{0, 1, 1, 0, 5, 1} {
		for range n {
			written++
			write(Row{K: written, V: written})
		}
		for _, r := range readers {
			r.ProbeEnd()
		}
		for _, r := range readers {
			read += r.readToEnd(t)
		}
		if read != written {
			t.Fatalf("the readers have reached the end of a probe after %d of %d rows", read, written)
		}
	}
}

type probedReader struct {
	connectors.Reader
	connectors.EndProber
	woken chan struct{}
}

func newProbedReader(t *testing.T, r connectors.Reader) *probedReader {
	t.Helper()
	prober, isProber := r.(connectors.EndProber)
	notifier, isNotifier := r.(connectors.Notifier)
	if !isProber || !isNotifier {
		t.Fatalf("a %T must be a connectors.EndProber and a connectors.Notifier", r)
	}
	p := &probedReader{r, prober, make(chan struct{}, 1)}
	notifier.Notify(func() { base.Signal(p.woken) })
	return p
}

// readToEnd reads up to the end of the last probe, and returns the number of rows.
func (r *probedReader) readToEnd(t *testing.T) (rows int64) {
	t.Helper()
	for at := connectors.Position(""); ; {
		c, err := r.Read(t.Context())
		if err == io.EOF {
			return rows
		} else if err != nil {
			t.Fatalf("Read: %v", err)
		}
		isEmpty := c.Rows == nil && (c.After == "" || c.After == at)
		at = c.After
		if c.Rows != nil {
			rows += c.Rows.NumRows()
			c.Rows.Release()
		}
		if r.ReachedEnd() {
			return rows
		}
		if isEmpty {
			select {
			case <-r.woken:
			case <-time.After(timeout):
				t.Fatal("the reader has neither reached the end of a probe nor called wake")
			}
		}
	}
}
