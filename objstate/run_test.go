package objstate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// spineWorld is a spine beside a map of counts. Its rows are wide, so that a run has many blocks.
type spineWorld struct {
	t      *testing.T
	r      *rand.Rand
	log    rowLog
	rules  mergeRules
	spine  spine
	counts map[uint32]map[string]int64 // by hash32 and the rest of the key
}

// randomHash returns one of a few crowded hashes, which include both extremes, or one of many.
func (w *spineWorld) randomHash() uint32 {
	if w.r.IntN(2) == 0 {
		return []uint32{0, 77 << 20, 77<<20 + 1, 1<<32 - 1}[w.r.IntN(4)]
	}
	return w.r.Uint32N(1<<10) << 22
}

func (w *spineWorld) push() {
	padding := strings.Repeat(".", blockBytes/16)
	for range w.r.IntN(1 << w.r.IntN(9)) {
		hash, key, n := w.randomHash(), fmt.Sprint(w.r.IntN(60)), int64(2*w.r.IntN(2)-1)
		row := w.log.add(uint64(hash)<<32, []byte(key), nil, segment.Add)
		w.log.Cols[0].Ints[row], w.log.Cols[1].Strings[row] = n, padding
		if w.counts[hash] == nil {
			w.counts[hash] = map[string]int64{}
		}
		if w.counts[hash][key] += n; w.counts[hash][key] == 0 {
			delete(w.counts[hash], key)
		}
	}
	w.spine.push(w.log.sort(w.rules))
}

// check reads some hashes, one by one and as a step.
func (w *spineWorld) check() {
	var probes []probe
	for i := range uint32(w.r.IntN(400)) {
		probes = append(probes, probeOf(uint64(w.randomHash())<<32, i))
	}
	step := newStepRead(probes, maxRows, maxRows)
	defer step.close()
	for x := range w.spine.newestFirst {
		step.add(x)
	}
	together := step.Result(true)
	for _, hash := range step.hashes {
		var alone segment.Merger
		for x := range w.spine.newestFirst {
			rows := x.withHash(hash)
			if between := x.within(uint64(hash), uint64(hash)+1); between.len() != rows.len() {
				w.t.Fatalf("a run has %d rows with hash %x, but %d in its range", rows.len(), hash, between.len())
			}
			rows.addTo(&alone)
			alone.EndInput()
		}
		w.compare(hash, &alone, alone.Result(true))
		n := len(w.counts[hash])
		w.compare(hash, step.Merger, together[:min(n, len(together))])
		together = together[n:]
	}
}

func (w *spineWorld) compare(hash uint32, m *segment.Merger, found []segment.Position) {
	var keys []string
	for _, p := range found {
		key := string(m.Key(p)[4:])
		if want := w.counts[hash][key]; p.Hash != hash || m.Count(p) != want {
			w.t.Fatalf("row %q of hash %x has the count %d under hash %x, want %d", key, hash, m.Count(p), p.Hash, want)
		}
		keys = append(keys, key)
	}
	if want := slices.Sorted(maps.Keys(w.counts[hash])); !slices.Equal(keys, want) {
		w.t.Fatalf("hash %x has the rows %v, want %v", hash, keys, want)
	}
}

// Reads must be right at every step of a merge, also of several at once.
func TestSpineAgainstModel(t *testing.T) {
	for seed := range uint64(3) {
		w := &spineWorld{t: t, r: rand.New(rand.NewPCG(seed, 0)), log: newRowLog(orderedSpec)}
		w.rules, w.counts = mergeRules{schema: orderedSpec.Schema}, map[uint32]map[string]int64{}
		unfinished := 0
		for range 100 {
			w.push()
			if w.r.IntN(20) == 0 {
				w.spine.mergeFrom(0)
			}
			w.spine.work(w.rules, w.r.IntN(100))
			if slices.ContainsFunc(w.spine, func(g merge) bool { return g.inputs != nil && g.out.rows > 0 }) {
				unfinished++
			}
			w.check()
		}
		if unfinished < 10 {
			t.Errorf("seed %d: only %d checks met an unfinished merge", seed, unfinished)
		}
	}
}

func TestSpineHasFewRuns(t *testing.T) {
	log, rules := newRowLog(orderedSpec), mergeRules{schema: orderedSpec.Schema}
	var s spine
	for n := range uint64(1000) {
		row := log.add(n<<32, nil, nil, segment.Add)
		log.Cols[0].Ints[row] = 1
		s.push(log.sort(rules))
		s.work(rules, mergeRows)
		if rows, _ := s.size(); rows != int(n+1) || len(s) > 10 {
			t.Fatalf("%d steps of one row leave %d rows in %d runs", n+1, rows, len(s))
		}
	}
}
