package objstate

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Runs is a table that consists of immutable sorted runs, in memory as in the bucket. A write is
// appended to a log, which is sorted into a run before it is read. Runs of similar size are merged,
// and a snapshot is a list of runs, so a barrier copies and pins nothing.
//
//	segments | committed runs | runs of snapshots in flight | open runs | log
//
// A table is resident if its committed runs have all rows of its segments, which it then never reads.
// Otherwise it is paged: a commit drops the runs of its snapshot, and reads fetch ranges of keys from
// the segments. A table can become paged at any time, because that only drops runs.
//
// Operators that only write use Runs directly. The others read it through Ordered or KeyRows,
// and other stages through an Import.
type Runs struct {
	// Cols holds the values of the rows that Put and Add return, with the schema Spec.Columns.
	Cols []Column

	h     handle
	rules mergeRules // bottom is never set
	log   rowLog

	// The owner holds mu while it changes committed, flights or resident, which an Export copies.
	mu     sync.Mutex
	export *Export // nil unless other stages read the table

	committed spine     // empty unless the table is resident
	flights   []*flight // oldest first
	open      spine     // the changes since the last barrier

	begun, resident bool
	writeOnly       bool   // the table never becomes resident
	version         uint64 // increases with each write that reaches a run
	onPageOut       func() (allowed bool)

	added   int   // rows that have entered a spine since the last call of work
	skipped int   // versions that reads have merged in vain since the last full merge
	paid    int64 // bytes that reads have fetched since the table became paged
	fetches

	stretches []stretch // scratch
}

// flight is the changes of a snapshot that is not known to be committed.
type flight struct {
	snapshot uint64
	runs     spine
	merged   atomic.Pointer[run] // the encoder's merge of the runs, if the table is resident
}

// Runs adds a table that the operator only writes. It holds only uncommitted rows in memory. Its
// segments have the same layout as for Keys.Values if it uses Put and Delete, or as for Keys.Ordered if
// it uses Add.
func (s *Store) Runs(spec Spec) *Runs {
	r := s.newRuns(spec)
	r.writeOnly = true
	return r
}

func (s *Store) newRuns(spec Spec) *Runs {
	r := &Runs{log: newRowLog(spec)}
	r.rules = mergeRules{schema: spec.blockSchema(), isTimed: spec.PeriodWidth > 0, expired: base.NoTime}
	r.Cols = r.log.Cols[:r.log.values]
	r.h = s.register(spec, (*runsPart)(r))
	return r
}

// begin decides at first use whether to load the stored rows.
func (r *Runs) begin() {
	if r.begun {
		return
	}
	r.begun = true
	s := r.h.s
	r.h.activate()
	s.runs = append(s.runs, r)
	s.manage((*runsPart)(r))
	size := r.h.stored()
	if !r.writeOnly && size.bytes <= s.preloadBytes() && size.rows <= min(maxPreloadRows, s.RowBudget()) {
		r.loadAll()
	}
}

// Put overwrites the row of a key. The caller must set its values, at the returned index of Cols,
// before the lane's next event.
func (r *Runs) Put(hash uint64, key []byte) (row uint32) {
	r.begin()
	return r.log.add(hash, key, nil, segment.Put)
}

// Delete deletes the row of a key.
func (r *Runs) Delete(hash uint64, key []byte) {
	r.begin()
	r.log.add(hash, key, nil, segment.Delete)
}

// Add adds n, which may be negative, to the count of a row. The count is the first column, and the
// suffix must determine the others. The caller must set them as for Put.
func (r *Runs) Add(hash uint64, key, suffix []byte, n int64) (row uint32) {
	r.begin()
	row = r.log.add(hash, key, suffix, segment.Add)
	r.Cols[0].Ints[row] = n
	return row
}

// logRows is the number of rows at which a log is sorted even if nothing reads it. More would not fit
// into the CPU cache.
const logRows = 1 << 14

// seal turns the log into the newest run.
func (r *Runs) seal() {
	if r.log.Len() == 0 {
		return
	}
	x := r.openRules()
	x.bottom = x.bottom && len(r.open) == 0
	r.push(r.log.sort(x))
}

// push adds the newest run.
func (r *Runs) push(x run) {
	r.version++
	r.added += x.rows
	if !r.open.extend(x) {
		r.open.push(x)
	}
	r.open.work(r.openRules(), mergeRows)
}

// openRules returns the rules for the oldest open run.
func (r *Runs) openRules() mergeRules {
	x := r.rules
	x.bottom = r.resident && len(r.committed) == 0 && len(r.flights) == 0
	return x
}

// bottomRules returns the rules for a run that nothing precedes.
func (r *Runs) bottomRules() mergeRules {
	x := r.rules
	x.bottom = true
	return x
}

// A merge advances by mergeRows between two events, which takes about a millisecond. Under heavy
// writes it advances by mergePace times their rows, so that the merges keep up.
const mergeRows, mergePace = 1 << 15, 4

// settle does the background work of the table. The lane calls it between events.
func (r *Runs) settle() {
	if r.log.Len() >= logRows {
		r.seal()
	}
	if r.paid > 0 {
		r.considerLoading()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// If the first rows of a key are deleted again and again, each read steps over all of them. As in
	// LevelDB's seek compaction, they are removed once the reads have cost as much as a merge. That requires
	// their deletion to be committed, unless the rows are as new as it is.
	if r.skipped >= mergeRows {
		if rows, _ := r.size(); r.skipped >= rows {
			r.skipped = 0
			r.open.mergeFrom(0)
			r.committed.mergeFrom(0)
		}
	}
	rows := max(mergeRows, mergePace*r.added)
	r.added = 0
	r.open.work(r.openRules(), rows)
	r.committed.work(r.bottomRules(), rows)
}

// newestFirst yields the runs in memory that the segments of a snapshot lack.
func (r *Runs) newestFirst(stored uint64, yield func(*run)) {
	for x := range r.open.newestFirst {
		yield(x)
	}
	for i := len(r.flights) - 1; i >= 0 && r.flights[i].snapshot > stored; i-- {
		for x := range r.flights[i].runs.newestFirst {
			yield(x)
		}
	}
	for x := range r.committed.newestFirst {
		yield(x)
	}
}

// hasInMemory reports whether a run in memory has a row with a hash.
func (r *Runs) hasInMemory(hash uint32) (found bool) {
	r.newestFirst(0, func(x *run) {
		if !found {
			rows := x.withHash(hash)
			found = rows.len() > 0
		}
	})
	return found
}

// size returns the number of rows in the runs in memory, and their bytes.
func (r *Runs) size() (rows int, bytes int64) {
	r.newestFirst(0, func(x *run) { rows, bytes = rows+x.rows, bytes+x.bytes })
	return rows, bytes
}

// expire hides the rows up to a time. Merges drop them.
func (r *Runs) expire(until base.Time) {
	if until > r.rules.expired {
		r.rules.expired = until
		r.version++
		r.open.dropExpired(until)
		r.committed.dropExpired(until)
	}
}

// runsPart adapts Runs to Part and to evictor.
type runsPart Runs

// Freeze implements Part.
func (p *runsPart) Freeze(f *Frame) {
	r := (*Runs)(p)
	p.onCommit(f.committed)
	r.seal()
	if cap(r.log.Ops) > growSlots {
		r.log.release()
	}
	if len(r.open) == 0 {
		return
	}
	next := &flight{snapshot: f.snapshot, runs: r.open}
	f.runs = &frozenRuns{rules: r.openRules(), packing: r.log.packing}
	for _, x := range r.open.runs() {
		f.runs.inputs = append(f.runs.inputs, x.clone())
	}
	if r.resident {
		f.runs.merged = &next.merged
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flights, r.open = append(r.flights, next), nil
	r.export.noteChange(f.snapshot)
}

// Load implements Part.
func (p *runsPart) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	p.log.load(hash, key, suffix, rows, i)
	if p.loading != nil && p.log.Len() >= logRows {
		(*Runs)(p).sealLoaded()
	}
}

// onCommit implements evictor.
func (p *runsPart) onCommit(committed uint64) {
	if len(p.flights) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if committed == spilled && p.export != nil {
		// Readers must be able to tell these rows from the committed rows, which only the segments allow.
		p.committed, p.resident = nil, false
		p.export.spilledIn = p.flights[len(p.flights)-1].snapshot
	}
	landed := 0
	for _, f := range p.flights {
		if merged := f.merged.Swap(nil); merged != nil {
			f.runs = spine{{out: *merged}}
		}
		if f.snapshot > committed {
			break
		}
		landed++
		if !p.resident {
			(*Runs)(p).forgetChanged(f)
			continue
		}
		for _, x := range f.runs.runs() {
			p.committed.push(x)
		}
	}
	p.flights = slices.Delete(p.flights, 0, landed)
}

// memory implements evictor.
func (p *runsPart) memory() usage {
	_, all := (*Runs)(p).size()
	_, committed := p.committed.size()
	held := all + p.fetchedBytes
	return p.log.usage().add(usage{allocated: held, live: held, uncommitted: all - committed})
}

// shrink implements evictor. A table is resident as a whole or not at all, so a small one stays.
func (p *runsPart) shrink(int64) (slots int) {
	slots = p.forgetFetched()
	rows, bytes := p.committed.size()
	m := p.h.s.o.Memory
	isSmall := bytes <= m.limit/(16*max(1, m.stores.Load())) && !m.isBloated()
	if rows == 0 || isSmall || (p.onPageOut != nil && !p.onPageOut()) {
		return slots
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.committed, p.resident = nil, false
	return slots + rows
}

// release implements evictor.
func (p *runsPart) release() {
	if p.log.Len() == 0 {
		p.log.release()
	}
}

// startPaging implements evictor. Runs need no preparation to be paged out.
func (*runsPart) startPaging() {}
