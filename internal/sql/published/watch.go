package published

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Watches has the Watch of each job with subscribers. The zero value is ready to use. It is safe for
// concurrent use.
type Watches struct {
	mu sync.Mutex
	of map[string]*Watch
}

// Watch wakes the subscribers of a job whose rows a commit may have changed. It reads the changes
// once, and finds these subscribers in an index of their equalities (predicate indexing). In doubt,
// it wakes all subscribers of a view.
//
// It delivers no rows. Each subscriber catches up at its own pace, so a slow one needs no queue.
type Watch struct {
	cache *view.Cache
	job   string
	users int // guarded by Watches.mu
	stop  context.CancelFunc
	ended chan struct{}

	mu       sync.Mutex
	at       *view.View // the last commit that has been examined
	groups   map[groupID]*group
	ahead    map[*sleeper]*view.View // with their commits, which follow at
	sleepers int                     // in groups
	outage   error                   // the last one that has been reported
}

// group has the sleepers that limit the same columns of a view to constants.
type group struct {
	columns []int // in the view's schema
	byKey   map[string]map[*sleeper]bool
}

type groupID struct{ view, columns string }

// sleeper is a call of Wait.
type sleeper struct {
	interests []interest
	woken     chan struct{}

	// Watch.mu guards these.
	isListed  bool // in the groups
	unchanged *view.View
}

// interest is the result of Subset.equalities.
type interest struct {
	group   groupID
	columns []int
	keys    []string
}

// Join returns the watch of a job, given a commit from the cache. The caller must leave it.
func (all *Watches) Join(cache *view.Cache, job string, commit *view.View) (_ *Watch, leave func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.of == nil {
		all.of = map[string]*Watch{}
	}
	w := all.of[job]
	if w == nil || w.Err() != nil {
		ctx, stop := context.WithCancel(context.Background())
		w = &Watch{cache: cache, job: job, at: commit, stop: stop, ended: make(chan struct{}),
			groups: map[groupID]*group{}, ahead: map[*sleeper]*view.View{}}
		all.of[job] = w
		go w.run(ctx, commit)
	}
	w.users++
	return w, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if w.users--; w.users > 0 {
			return
		}
		if all.of[job] == w {
			delete(all.of, job)
		}
		w.stop()
		<-w.ended
	}
}

// WakeAll ends the current calls of Wait for a job.
func (all *Watches) WakeAll(job string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if w := all.of[job]; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.wakeAll()
	}
}

// Err returns the error that has ended the watch, as when the job has been removed, or nil.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return permanent(w.outage)
}

func permanent(err error) error {
	mayPass := base.KindOf(err) == base.Retry || errors.Is(err, context.DeadlineExceeded)
	if mayPass && !errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	return err
}

// Wait sleeps until some rows may differ from those in a commit of the cache, until an outage begins,
// or until ctx ends. It returns the last commit up to which the rows have not changed. It calls
// maySleep as soon as no outage can go unnoticed, and returns if that reports false.
func (w *Watch) Wait(ctx context.Context, commit *view.View, subsets []*Subset, maySleep func() bool) (
	unchanged *view.View) {
	s := &sleeper{woken: make(chan struct{}), unchanged: commit}
	for _, subset := range subsets {
		m, err := commit.Find(subset.View)
		if err != nil {
			return commit // The subscriber gets the same error.
		}
		columns, keys := subset.equalities(m)
		s.interests = append(s.interests, interest{groupID{m.Name, fmt.Sprint(columns)}, columns, keys})
	}
	if !w.add(s, commit) {
		return commit
	}
	if maySleep() {
		select {
		case <-s.woken:
		case <-ctx.Done():
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.remove(s)
	return s.unchanged
}

// add registers a sleeper, and reports false if there already is news for it.
func (w *Watch) add(s *sleeper, commit *view.View) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch known := w.cache.Known(w.job); {
	case permanent(w.outage) != nil, known != nil && known != commit:
		return false
	case commit == w.at && known != nil: // So the examination of the next commit has not begun.
		w.list(s)
	default:
		w.ahead[s] = commit
	}
	return true
}

// list adds a sleeper that has the rows of w.at. It requires the lock.
func (w *Watch) list(s *sleeper) {
	s.isListed = true
	s.unchanged = nil // Otherwise each sleeper might keep another manifest alive.
	w.sleepers++
	for _, in := range s.interests {
		if w.groups[in.group] == nil {
			w.groups[in.group] = &group{in.columns, map[string]map[*sleeper]bool{}}
		}
		byKey := w.groups[in.group].byKey
		for _, key := range in.keys {
			if byKey[key] == nil {
				byKey[key] = map[*sleeper]bool{}
			}
			byKey[key][s] = true
		}
	}
}

// remove requires the lock. It may be repeated.
func (w *Watch) remove(s *sleeper) {
	delete(w.ahead, s)
	if !s.isListed {
		return
	}
	s.isListed = false
	s.unchanged = w.at
	w.sleepers--
	for _, in := range s.interests {
		byKey := w.groups[in.group].byKey
		for _, key := range in.keys {
			delete(byKey[key], s)
			if len(byKey[key]) == 0 {
				delete(byKey, key)
			}
		}
		if len(byKey) == 0 {
			delete(w.groups, in.group)
		}
	}
}

// wake requires the lock.
func (w *Watch) wake(s *sleeper) {
	w.remove(s)
	close(s.woken)
}

func (w *Watch) wakeGroup(g *group) {
	for _, sleepers := range g.byKey {
		for s := range sleepers {
			w.wake(s)
		}
	}
}

func (w *Watch) run(ctx context.Context, at *view.View) {
	defer close(w.ended)
	for ctx.Err() == nil && w.Err() == nil {
		next, err := w.cache.Next(ctx, at)
		if err != nil {
			w.report(err)
			continue
		}
		w.advance(ctx, at, next)
		at = next
	}
}

// report wakes all sleepers when an outage begins.
func (w *Watch) report(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if errors.Is(err, w.outage) {
		return
	}
	w.outage = err
	w.wakeAll()
}

// wakeAll requires the lock.
func (w *Watch) wakeAll() {
	for _, g := range w.groups {
		w.wakeGroup(g)
	}
	for s := range w.ahead {
		w.wake(s)
	}
}

// An examination gives up if waking everybody would be faster.
const (
	examineTimeout = time.Second
	minExamined    = 1000 // rows
	rowsPerSleeper = 100
)

// advance examines a commit, and wakes the sleepers that it concerns.
func (w *Watch) advance(ctx context.Context, old, next *view.View) {
	w.mu.Lock()
	byView := map[string]*examination{}
	for id, g := range w.groups {
		if byView[id.view] == nil {
			byView[id.view] = &examination{sums: map[*group]map[string]uint64{}, seed: maphash.MakeSeed()}
		}
		byView[id.view].sums[g] = map[string]uint64{}
	}
	maxRows := int64(minExamined + rowsPerSleeper*w.sleepers)
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	var running sync.WaitGroup
	for name, e := range byView {
		running.Go(func() {
			e.run(ctx, old, next, name, maxRows)
			w.wakeAffected(e)
		})
	}
	running.Wait()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.at = next
	for s, commit := range w.ahead {
		if commit == next {
			delete(w.ahead, s)
			w.list(s)
		} else {
			w.wake(s)
		}
	}
}

func (w *Watch) wakeAffected(e *examination) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for g, sums := range e.sums {
		if e.isUnknown || (g.columns == nil && e.hasChanged) {
			w.wakeGroup(g)
		}
		for key, sum := range sums {
			if sum == 0 && !e.isLogged { // With a history, a subscriber also gets a change that was undone.
				continue
			}
			for s := range g.byKey[key] {
				w.wake(s)
			}
		}
	}
}

// examination finds the keys of some groups whose rows differ between two commits of a view.
type examination struct {
	schema *arrow.Schema
	seed   maphash.Seed
	sums   map[*group]map[string]uint64 // by key: the hashes of the inserted rows minus those of the deleted rows

	hasChanged, isLogged bool
	isUnknown            bool // any key may have changed
}

func (e *examination) run(ctx context.Context, oldCommit, newCommit *view.View, name string, maxRows int64) {
	defer func() { // Unlike this goroutine, a subscriber that reads the same rows survives a panic.
		e.isUnknown = recover() != nil || e.isUnknown
	}()
	old, errOld := oldCommit.Find(name)
	m, errNew := newCommit.Find(name)
	// An edit of the job may have redefined a plain view that a subscriber has inlined.
	isEdited := !bytes.Equal(oldCommit.Manifest().Plan, newCommit.Manifest().Plan)
	if errOld != nil || errNew != nil || isEdited || !differOnlyInRows(old, m) {
		e.isUnknown = true
		return
	}
	from, _, errOld := old.LastChange()
	to, _, errNew := m.LastChange()
	e.isUnknown = errOld != nil || errNew != nil || from.Log != to.Log
	e.hasChanged = from.Checkpoint != to.Checkpoint
	e.schema = m.Schema
	e.isLogged = m.History() > 0
	needsKeys := false
	for g := range e.sums {
		needsKeys = needsKeys || g.columns != nil
	}
	if needsKeys && e.hasChanged && m.ChangesSince(ctx, old, maxRows, e.add) != nil {
		e.isUnknown = true
	}
}

// differOnlyInRows reports whether two commits of a view both serve, with the same columns and warnings.
func differOnlyInRows(a, b *view.Materialized) bool {
	sameViolations := func(x, y *view.Index) bool { return x.Name == y.Name && x.Duplicates == y.Duplicates }
	return a.Earlier == nil && b.Earlier == nil && a.Schema.Equal(b.Schema) && reflect.DeepEqual(a.Omitted, b.Omitted) &&
		slices.EqualFunc(a.Indexes(), b.Indexes(), sameViolations)
}

func (e *examination) add(rows arrow.RecordBatch, signs []int8) {
	columns := make([]vector.Vector, rows.NumCols())
	for c := range columns {
		columns[c].Reset(rows.Column(c))
	}
	hashes := make([]uint64, rows.NumRows())
	var row []byte
	for i := range hashes {
		row = row[:0]
		for c := range columns {
			row = columns[c].AppendElement(row, i)
		}
		hashes[i] = maphash.Bytes(e.seed, row)
		if signs != nil && signs[i] < 0 {
			hashes[i] = -hashes[i]
		}
	}
	for g, sums := range e.sums {
		if g.columns == nil {
			continue
		}
		var fields []arrow.Field
		var values []arrow.Array
		for _, c := range g.columns {
			fields = append(fields, e.schema.Field(c))
			values = append(values, rows.Column(c))
		}
		keys, err := encodeKeys(fields, values)
		e.isUnknown = e.isUnknown || err != nil
		for i, key := range keys {
			sums[key] += hashes[i]
		}
	}
}
