package timers

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// list is the model of a Set: a sorted slice.
type list struct {
	timers []Timer
	stored map[Timer]bool
}

func (l *list) add(t Timer) bool {
	if slices.Contains(l.timers, t) {
		return false
	}
	i := 0
	for i < len(l.timers) && (l.timers[i].At < t.At || (l.timers[i].At == t.At && l.timers[i].ID <= t.ID)) {
		i++
	}
	l.timers = slices.Insert(l.timers, i, t)
	delete(l.stored, t)
	return true
}

func (l *list) remove(t Timer) (was, stored bool) {
	i := slices.Index(l.timers, t)
	if i < 0 {
		return false, false
	}
	l.timers = slices.Delete(l.timers, i, i+1)
	return true, l.stored[t]
}

// changes returns the timers that the stored state does not have, and marks them as stored.
func (l *list) changes() (out []Timer) {
	for _, t := range l.timers {
		if !l.stored[t] {
			l.stored[t] = true
			out = append(out, t)
		}
	}
	return out
}

// randomTimer returns a timer near the given time, at the edge of an interval, or at either end of
// time. The domain is small, so that tests set the same timer again.
func randomTimer(r *rand.Rand, around base.Time) Timer {
	at := around + base.Time(r.Int64N(40)-10)
	switch r.IntN(6) {
	case 0:
		at = (around/intervalWidth+base.Time(r.Int64N(5)-1))*intervalWidth + base.Time(r.Int64N(3)-1)
	case 1:
		if r.IntN(5) == 0 {
			at = []base.Time{base.EndOfTime, base.EndOfTime - 1, base.NoTime + 1}[r.IntN(3)]
		}
	}
	return Timer{At: at, Slot: uint32(r.IntN(3)), ID: uint8(r.IntN(3))}
}

func TestSetAgainstSortedSlice(t *testing.T) {
	seeds := uint64(300)
	if tier.IsUnit() {
		seeds = 30
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 3))
		s, want := NewSet(), &list{stored: map[Timer]bool{}}
		watermark := base.Time(r.Int64N(4*intervalWidth) - 2*intervalWidth)
		burst := 1 + r.IntN(2)*r.IntN(40)
		pick := func() Timer {
			if len(want.timers) > 0 && r.IntN(3) == 0 {
				return want.timers[r.IntN(len(want.timers))]
			}
			return randomTimer(r, watermark)
		}
		for step := range 300 {
			name := fmt.Sprintf("seed %d, step %d", seed, step)
			x := pick()
			switch r.IntN(12) {
			case 0, 1, 2, 3, 4:
				for range burst {
					x = pick()
					if got, want := s.Add(x), want.add(x); got != want {
						t.Fatalf("%s: Add(%v) is %v, want %v", name, x, got, want)
					}
				}
			case 5, 6, 7:
				for range burst {
					x = pick()
					was, stored := s.Remove(x)
					if wantWas, wantStored := want.remove(x); was != wantWas || stored != wantStored {
						t.Fatalf("%s: Remove(%v) is %v %v, want %v %v", name, x, was, stored, wantWas, wantStored)
					}
				}
			case 8:
				renew := !want.stored[x] && slices.Contains(want.timers, x) && r.IntN(2) == 0
				s.Load(x)
				want.add(x)
				want.stored[x] = true
				if renew {
					s.MarkUnstored(x)
					delete(want.stored, x)
				}
			case 9:
				sameChanges(t, name, s, want)
			default:
				watermark += base.Time(r.Int64N(20))
				if r.IntN(10) == 0 {
					watermark += base.Time(r.Int64N(2 * intervalWidth))
				}
				w := watermark
				if r.IntN(60) == 0 {
					w = base.EndOfTime
				}
				for n := 1 + r.IntN(20); n > 0 && popSame(t, name, s, want, w); n-- {
				}
			}
			sameView(t, name, s, want, x)
		}
		for popSame(t, fmt.Sprintf("seed %d, end", seed), s, want, base.EndOfTime) {
		}
		if n := s.Len(); n != 0 {
			t.Fatalf("seed %d: %d timers are left at the end, want 0", seed, n)
		}
	}
}

// popSame pops a timer from the set and from the model, and reports whether one was due. Timers of
// equal time and id may come in any order.
func popSame(t *testing.T, name string, s *Set, l *list, w base.Time) bool {
	t.Helper()
	got, stored, ok := s.Pop(w)
	due := len(l.timers) > 0 && (l.timers[0].At < w || w == base.EndOfTime)
	if ok != due {
		t.Fatalf("%s: Pop(%d) is %v %v, want %v of %v", name, w, got, ok, due, l.timers)
	}
	if !ok {
		return false
	}
	if first := l.timers[0]; got.At != first.At || got.ID != first.ID {
		t.Fatalf("%s: Pop(%d) is %v, want %v", name, w, got, first)
	}
	if was, wantStored := l.remove(got); !was || stored != wantStored {
		t.Fatalf("%s: Pop(%d) is %v, stored %v; want it set %v, stored %v", name, w, got, stored, was, wantStored)
	}
	return true
}

func sameChanges(t *testing.T, name string, s *Set, l *list) {
	t.Helper()
	var got []Timer
	s.Changes(func(x Timer) { got = append(got, x) })
	want := l.changes()
	for _, v := range [][]Timer{got, want} {
		slices.SortFunc(v, func(a, b Timer) int {
			return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Slot, b.Slot))
		})
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: Changes are %v, want %v", name, got, want)
	}
}

// sameView compares all reading methods of the set with the model.
func sameView(t *testing.T, name string, s *Set, l *list, x Timer) {
	t.Helper()
	if got, want := s.Len(), len(l.timers); got != want {
		t.Fatalf("%s: Len is %d, want %d", name, got, want)
	}
	if got, want := s.Has(x), slices.Contains(l.timers, x); got != want {
		t.Fatalf("%s: Has(%v) is %v, want %v", name, x, got, want)
	}
	var within, want []string
	s.Within(x.At-20, x.At, func(t Timer, inStore bool) { within = append(within, fmt.Sprint(t, inStore)) })
	for _, t := range l.timers {
		if t.At >= x.At-20 && t.At <= x.At {
			want = append(want, fmt.Sprint(t, l.stored[t]))
		}
	}
	slices.Sort(within)
	slices.Sort(want)
	if !slices.Equal(within, want) {
		t.Fatalf("%s: Within(%d, %d) are %v, want %v", name, x.At-20, x.At, within, want)
	}
	at, ok := s.Next()
	if ok != (len(l.timers) > 0) || (ok && at != l.timers[0].At) {
		t.Fatalf("%s: Next is %d %v, want the first of %v", name, at, ok, l.timers)
	}
}

// A timer that is set and cancelled over and over takes no more memory than one timer. Its interval
// may never end, as with timers for the end of time.
func TestCancelledTimersGo(t *testing.T) {
	s := NewSet()
	s.Add(Timer{At: base.EndOfTime, Slot: 1})
	for range 10_000 {
		s.Add(Timer{At: base.EndOfTime})
		s.Remove(Timer{At: base.EndOfTime})
		s.Changes(func(Timer) {})
	}
	v := s.intervals[intervalOf(base.EndOfTime)]
	if entries, queued := len(v.entries), v.queue.len(); entries > 200 || queued > 100 {
		t.Errorf("%d entries and %d items in order are kept for 1 timer, want 200 and 100 at most", entries, queued)
	}
}

// With enough timers for the radix sort, the remaining timers fire in order. Timers set
// in the meantime fire in their place.
func TestManyTimersFireInOrder(t *testing.T) {
	for seed := range uint64(5) {
		r := rand.New(rand.NewPCG(seed, 7))
		s := NewSet()
		origin := base.Time(r.Int64N(8*intervalWidth) - 4*intervalWidth)
		left := map[Timer]bool{}
		some := func(n int, from base.Time) {
			for range n {
				x := Timer{
					At:   from + base.Time(r.Int64N(4*intervalWidth)),
					Slot: r.Uint32N(1000),
					ID:   uint8(r.IntN(3) * 100),
				}
				if got := s.Add(x); got == left[x] {
					t.Fatalf("seed %d: Add(%v) is %t, want %t", seed, x, got, !left[x])
				}
				left[x] = true
				if r.IntN(3) == 0 {
					if was, _ := s.Remove(x); !was {
						t.Fatalf("seed %d: Remove(%v) did not find a timer that is set", seed, x)
					}
					delete(left, x)
				}
			}
		}
		some(20_000, origin)
		last := Timer{At: base.NoTime}
		for {
			x, _, ok := s.Pop(base.EndOfTime)
			if !ok {
				break
			}
			if x.At < last.At || (x.At == last.At && x.ID < last.ID) || !left[x] {
				t.Fatalf("seed %d: %v fires after %v; it is set: %t", seed, x, last, left[x])
			}
			delete(left, x)
			last = x
			if r.IntN(1000) == 0 {
				some(50, x.At+1)
			}
		}
		if len(left) > 0 || s.Len() > 0 {
			t.Errorf("seed %d: %d timers have not fired, and Len is %d", seed, len(left), s.Len())
		}
	}
}

// Coming visits the timers that Pop returns next, as far as they are in the earliest interval.
func TestComing(t *testing.T) {
	s := NewSet()
	s.Peek(5, func(x Timer) { t.Errorf("an empty set has %v", x) })
	const n = 100
	for i := range n {
		s.Add(Timer{At: base.Time(i * 37 % n), Slot: uint32(i)})
	}
	for left := n; left > 0; left-- {
		var coming []Timer
		s.Peek(10, func(x Timer) { coming = append(coming, x) })
		got, _, _ := s.Pop(base.EndOfTime)
		if len(coming) != min(10, left) || coming[0] != got {
			t.Fatalf("with %d timers, Coming has %v, and Pop %v", left, coming, got)
		}
	}
}

func TestScatteredTimers(t *testing.T) {
	const n = 10_000
	s := NewSet()
	timer := func(i int) Timer { return Timer{At: base.Time(i * intervalWidth)} }
	for i := range n {
		s.Add(timer(i * 7919 % n))
	}
	for i := range n {
		if i%100 != 0 {
			s.Remove(timer(i))
		}
	}
	if len(s.intervals) > n/4 {
		t.Errorf("%d timers keep %d intervals", s.Len(), len(s.intervals))
	}
	within := 0
	s.Within(timer(100).At, timer(1000).At, func(Timer, bool) { within++ })
	if within != 10 {
		t.Errorf("Within has found %d timers, want 10", within)
	}
	for i := 0; i < n; i += 100 {
		if got, _, ok := s.Pop(base.EndOfTime); !ok || got != timer(i) {
			t.Fatalf("got %v, want %v", got, timer(i))
		}
	}
}
