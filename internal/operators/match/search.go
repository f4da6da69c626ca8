package match

import (
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

const (
	// maxThreads limits the threads of a single start.
	maxThreads = 10_000
	// spareThreads is the number of threads, beyond one for each state, up to which a search tries later
	// starts in the same pass. Threads with different registers do not merge, so more would be wasted.
	spareThreads = 16

	never = math.MaxInt // a position after all rows
)

var errTooManyThreads = fmt.Errorf("its rows can begin the pattern in more than %d ways: "+
	"make the conditions in DEFINE exclude each other, or shorten matches with WITHIN", maxThreads)

// row is one copy of a stored row.
type row struct {
	entry  uint32
	time   base.Time // for WITHIN
	passes uint64    // the variables whose guards are true, or have failed
	failed uint64    // the variables whose guards have failed
}

// label assigns the rows from a position up to the next label to a variable. Threads share labels.
type label struct {
	variable, from int
	previous       *label
}

// thread is a way to match the rows so far. It waits for a row that satisfies its state.
type thread struct {
	state     int32
	rejected  bool // the condition is not true for the next row; see conditions.answer
	start     int
	lastStart int // the latest start among the threads that have merged into this one
	labels    *label
	registers *registers // nil if all are empty
	err       error      // the condition has failed for the next row
}

// outcome is a match of the rows [start, end), or an attempt that has failed at the last of them.
type outcome struct {
	search     *search
	start, end int
	labels     *label
	err        error
	number     int64 // among the outcomes of its key, from 1
}

// runs yields the ranges of rows that belong to a variable, or to any variable, from last to first.
func (o *outcome) runs(variable int, yield func(l *label, end int)) {
	for l, end := o.labels, o.end; l != nil; l, end = l.previous, l.from {
		if variable == anyVariable || l.variable == variable {
			yield(l, end)
		}
	}
}

// nth returns the position of a variable's row after skipping n from either end, or noRow.
func (o *outcome) nth(variable, n int, fromStart bool) int {
	if fromStart {
		n = -1 - n
		o.runs(variable, func(l *label, end int) { n += end - l.from })
	}
	position := noRow
	o.runs(variable, func(l *label, end int) {
		if n >= 0 && n < end-l.from {
			position = end - 1 - n
		}
		n -= end - l.from
	})
	return position
}

// search finds the matches in the rows of one key. Positions count rows from where it was opened.
//
// It tries all starts in one pass, with earlier starts at higher priority. If WITHIN expires a start,
// one of its threads may still stand for later starts that have merged into it. Such a stale thread
// runs on, and only if it could affect a match does the search return to the earliest valid start.
type search struct {
	slot uint32
	sign int8 // of its results

	rows      []row
	offset    int       // the position of rows[0]
	guarded   int       // the guards of the rows before this position have been evaluated
	watermark base.Time // all rows before this time have been added

	accepted int64 // the outcomes of the key so far; valid only if the program is numbered

	skipped int // where the search has resumed after its last outcome
	from    int // all starts before this position are decided
	next    int // the row that the threads wait for
	untried int // the first start that this pass leaves out, or never

	threads []thread // in order of priority
	best    outcome  // has a lower priority than all threads; end is 0 if there is none
	asked   bool     // run has returned to have the conditions of the threads evaluated
}

func (s *search) end() int              { return s.offset + len(s.rows) }
func (s *search) row(position int) *row { return &s.rows[position-s.offset] }
func (s *search) hasCandidate() bool    { return s.best.end > 0 }

// entry returns the row that is prev rows before a position, or NoSlot.
func (s *search) entry(position, prev int) uint32 {
	if position-prev < s.offset {
		return objstate.NoSlot
	}
	return s.row(position - prev).entry
}

// restart begins a new pass at a position.
func (s *search) restart(position int) {
	s.from, s.next, s.untried = position, position, never
	s.threads, s.best = s.threads[:0], outcome{}
}

// machine runs searches.
type machine struct {
	*program
	outcomes []outcome
	steps    int // counts up to the next check of the limit

	// Scratch space for step.
	successors []thread
	byState    []int // an index into successors, which is valid if that thread has the state
	byContent  map[threadKey]int
}

type threadKey struct {
	state     int32
	registers string
}

// run appends the outcomes that the rows of s decide to m.outcomes. If it sets s.asked, the caller must
// evaluate the conditions of the threads, and call it again.
func (m *machine) run(s *search) error {
	for {
		if !s.asked {
			m.decide(s)
			if s.next == s.end() {
				return nil
			}
			m.seed(s)
			if s.asked = m.needsAnswers(s); s.asked {
				return nil
			}
		}
		s.asked = false
		m.step(s)
		m.steps++
		if m.steps%chunkRows == 0 { // a query may be canceled
			if err := m.limit.Check(0); err != nil {
				return err
			}
		}
		if len(s.threads) <= maxThreads {
			continue
		}
		// The limit applies to one start, so that it does not depend on where the pass began.
		if s.threads[0].start == s.from && s.untried == s.from+1 {
			return errTooManyThreads
		}
		s.restart(s.from)
		s.untried = s.from + 1
	}
}

// decide settles all starts that do not depend on the values of the next row.
func (m *machine) decide(s *search) {
	for {
		earliest := s.best.start
		if len(s.threads) > 0 {
			earliest = s.threads[0].start
		}
		switch {
		case s.hasCandidate() && earliest < s.from: // a stale thread has neither the right labels nor priority
			s.restart(s.from)
		case len(s.threads) > 0:
			s.from = max(s.from, earliest)
			if !m.expire(s) {
				return
			}
		case s.hasCandidate():
			m.accept(s)
		case s.untried != never && s.untried > s.next: // run has set up a pass for a single start
			return
		default:
			start := min(s.next, s.untried)
			for start < s.end() && s.row(start).passes&m.starters == 0 {
				start++
			}
			s.restart(start)
			return
		}
	}
}

// expire ends the threads of the earliest start if no further row can join them, and reports whether it did.
func (m *machine) expire(s *search) bool {
	now, inputEnded := s.watermark, s.watermark == base.EndOfTime
	if s.next < s.end() {
		now, inputEnded = s.row(s.next).time, false
	}
	switch {
	case !inputEnded && !m.isTooLate(s.row(s.from).time, now):
		return false
	case inputEnded, s.hasCandidate() && s.best.start == s.from:
		s.threads = s.threads[:0]
	default:
		s.from++
		s.threads = slices.DeleteFunc(s.threads, func(t thread) bool { return t.lastStart < s.from })
	}
	return true
}

// accept makes the candidate final, and applies AFTER MATCH SKIP.
func (m *machine) accept(s *search) {
	s.accepted++
	o := s.best
	o.number = s.accepted
	s.skipped = o.start + 1
	switch {
	case m.Skip == plan.SkipPastLastRow:
		s.skipped = o.end
	case m.Skip != plan.SkipToNextRow && o.err == nil:
		target := o.nth(m.skipVariable, 0, m.Skip == plan.SkipToFirst)
		s.skipped = max(s.skipped, target)
		if target == noRow {
			o.err = m.cannotSkip("the match has no such row")
		} else if target == o.start {
			o.err = m.cannotSkip("that is the first row of the match")
		}
	}
	m.outcomes = append(m.outcomes, o)
	s.restart(s.skipped)
}

func (m *machine) cannotSkip(reason string) error {
	return sqlstate.DataException.Errorf("AFTER MATCH cannot skip to the %s %q, because %s: "+
		"choose another variable, or skip TO NEXT ROW", m.Skip, m.SkipVariable, reason)
}

// seed adds the threads that start at the next row.
func (m *machine) seed(s *search) {
	if s.hasCandidate() || s.next >= s.untried {
		return
	}
	if len(s.threads) > len(m.states)+spareThreads {
		s.untried = s.next
		return
	}
	passes := s.row(s.next).passes
	for _, first := range m.first {
		if passes&(1<<m.states[first].variable) != 0 {
			s.threads = append(s.threads, thread{state: first, start: s.next, lastStart: s.next})
		}
	}
}

// questions returns the variables whose threads need more than the bit of their guard to pass a row.
func (p *program) questions(r *row) uint64 { return r.passes&p.usesRegisters | r.failed }

func (m *machine) needsAnswers(s *search) bool {
	questions := m.questions(s.row(s.next))
	return questions != 0 && slices.ContainsFunc(s.threads, func(t thread) bool {
		return questions&(1<<m.states[t.state].variable) != 0
	})
}

// step moves all threads past the next row.
func (m *machine) step(s *search) {
	m.successors = m.successors[:0]
	if len(m.byContent) > spareThreads { // clearing takes time in proportion to the capacity
		m.byContent = map[threadKey]int{}
	}
	clear(m.byContent)
	passes := s.row(s.next).passes
	for _, t := range s.threads {
		variable := m.states[t.state].variable
		if passes&(1<<variable) == 0 || t.rejected {
			continue
		}
		if t.start < s.from { // a stale thread may live forever, and its labels are never read
			t.labels = nil
		} else if t.labels == nil || t.labels.variable != variable {
			t.labels = &label{variable, s.next, t.labels}
		}
		if t.err != nil || m.fork(t) {
			s.best = outcome{search: s, start: t.start, end: s.next + 1, labels: t.labels, err: t.err}
			break // the remaining threads have a lower priority
		}
	}
	s.threads = append(s.threads[:0], m.successors...)
	s.next++
}

// fork adds the successors of a thread that are preferred to ending the match. It reports whether the
// match can end here.
func (m *machine) fork(t thread) (matched bool) {
	for _, next := range m.states[t.state].follow {
		if next == exit {
			return true
		}
		t.state = next
		if i := m.indexOf(&t); i < len(m.successors) {
			m.successors[i].lastStart = max(m.successors[i].lastStart, t.lastStart)
		} else {
			m.successors = append(m.successors, t)
		}
	}
	return false
}

// indexOf returns the index of the successor with the state and the registers of t. If there is none, it
// assigns the next free index.
func (m *machine) indexOf(t *thread) int {
	i, free := m.byState[t.state], len(m.successors)
	if i >= free || m.successors[i].state != t.state {
		m.byState[t.state] = free
		return free
	}
	if other := m.successors[i].registers; other == t.registers || other.key() == t.registers.key() {
		return i
	}
	key := threadKey{t.state, t.registers.key()}
	if i, ok := m.byContent[key]; ok {
		return i
	}
	m.byContent[key] = free
	return free
}
