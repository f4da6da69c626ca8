// Package plans compares random jobs with DuckDB.
package plans

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot"
)

// Trial is a random job, the same queries in SQL, and everything that the job has published.
type Trial struct {
	name    string
	seed    uint64
	scale   int // factor for the number of rows
	read    *recorder
	growing *growing // nil: all input exists from the start

	mu  sync.Mutex
	got []*recorder // one for each result
	b   *builder    // of the first Job
}

// New returns the job of a seed. Its sources have about 30 rows each, times crowd.
func New(name string, seed uint64, scale int) *Trial {
	return &Trial{name: name, seed: seed, scale: scale, read: newRecorder()}
}

// Job returns the job. All jobs of a trial are equal and publish to the same place, so each can be one process, or
// one life of a process.
func (p *Trial) Job() *sabot.Job {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := newBuilder(p.name, p.seed, p.scale, p.read)
	b.growing = p.growing
	b.results = append(b.results, b.relation(1+b.r.IntN(4)))
	for i, x := range b.results {
		if i == len(p.got) {
			p.got = append(p.got, newRecorder())
		}
		x.stream.Changes().Sink(fmt.Sprint("out-", i), p.got[i])
	}
	if p.b == nil {
		p.b = b
	}
	return b.job
}

// Each calls try for n seeds, several at a time, because a job mostly waits for its checkpoints.
func Each(first uint64, n int, try func(seed uint64)) {
	next := make(chan uint64)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for seed := range next {
				try(seed)
			}
		})
	}
	for i := range uint64(n) {
		next <- first + i
	}
	close(next)
	all.Wait()
}

// Unsupported reports whether err, which the job returned, is a documented limit of unions.
func Unsupported(err error) bool {
	return err != nil && strings.Contains(err.Error(), "derived from it through a KeyBy")
}

// CheckCommits compares each commit with DuckDB's answer for the rows that the job had read up to
// then.
func (p *Trial) CheckCommits(program string) error { return p.check(program, p.snapshots()) }

// String returns the queries of the job.
func (p *Trial) String() string { return strings.Join(p.b.with, ",\n") }

func (p *Trial) check(program string, snapshots []uint64) error {
	// A row has been read by the snapshot whose output has its number.
	readBy := map[string]uint64{}
	for _, o := range p.read.published() {
		for _, row := range o.rows {
			readBy[row] = o.snapshot
		}
	}
	script := p.b.script(snapshots, func(source string, n int64) uint64 { return readBy[fmt.Sprint(source, " ", n)] })
	want, err := answers(program, script)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, script)
	}
	for i := range p.got {
		have, before := map[string]int{}, uint64(0)
		for _, snapshot := range snapshots {
			p.got[i].add(have, before, snapshot)
			before = snapshot
			rows, compared := want[fmt.Sprintf("%d/%d", i, snapshot)]
			if d := difference(have, rows); compared && d != "" {
				return fmt.Errorf("after snapshot %d of %v, result %d differs from DuckDB's %s (%s):\n%s\n%s",
					snapshot, p.snapshots(), i, p.b.results[i].sql, p.b.operators(), d, p)
			}
		}
	}
	return nil
}

// snapshots returns the numbers of the snapshots that have published something.
func (p *Trial) snapshots() []uint64 {
	snapshots := map[uint64]bool{}
	for _, s := range append(p.got[:len(p.got):len(p.got)], p.read) {
		for _, o := range s.published() {
			snapshots[o.snapshot] = true
		}
	}
	return slices.Sorted(maps.Keys(snapshots))
}

// add adds the changes of the snapshots after one, up to another, to a result.
func (s *recorder) add(to map[string]int, after, upTo uint64) {
	for _, o := range s.published() {
		for _, row := range o.rows {
			now, inserted := strings.CutSuffix(row, "|insert")
			switch {
			case o.snapshot <= after || o.snapshot > upTo:
			case inserted:
				to[now]++
			default:
				to[strings.TrimSuffix(row, "|delete")]--
			}
		}
	}
}

// difference lists the rows that are too few or too many; it is empty if there are none.
func difference(have map[string]int, want []string) string {
	rest := maps.Clone(have)
	for _, row := range want {
		rest[row]--
	}
	var out strings.Builder
	for _, row := range slices.Sorted(maps.Keys(rest)) {
		if n := rest[row]; n != 0 {
			fmt.Fprintf(&out, "%+d  %s\n", n, row)
		}
	}
	return out.String()
}
