package silence

import (
	"context"
	"sync"
	"time"
)

// Monitor collects the waits that have lasted suspiciously long, but have not failed yet. The zero
// value is ready to use. It is safe for concurrent use.
type Monitor struct {
	mu      sync.Mutex
	reports map[*watch]report
}

type report struct {
	since time.Time
	err   error
}

type monitorKey struct{}

// WithMonitor returns a context whose requests report to m. So do its connections, for their whole
// life.
func WithMonitor(ctx context.Context, m *Monitor) context.Context {
	return context.WithValue(ctx, monitorKey{}, m)
}

// Longest describes the wait that was reported first, and returns when that was. The error is nil
// if there is no such wait.
func (m *Monitor) Longest() (since time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.reports {
		if err == nil || r.since.Before(since) {
			since, err = r.since, r.err
		}
	}
	return since, err
}

func (m *Monitor) report(w *watch, err error) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reports == nil {
		m.reports = map[*watch]report{}
	}
	r, known := m.reports[w]
	if !known {
		r.since = time.Now()
	}
	m.reports[w] = report{r.since, err}
}

func (m *Monitor) withdraw(w *watch) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.reports, w)
}
