package merges

import (
	"encoding/binary"
	"math"
	"math/rand/v2"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// row is a row of state. In a time-partitioned table, at selects its period.
type row struct {
	key    int64
	at     base.Time
	values [columns]int64
}

const columns = 4

var int64Type = arrow.PrimitiveTypes.Int64

// id identifies a row.
type id struct {
	key int64
	at  base.Time
}

// workload defines a table and generates its writes.
type workload interface {
	spec() objstate.Spec
	// second generates the writes of the second that ends at now.
	second(now base.Time, put func(row))
	// live yields all rows that are live at now; count returns their number.
	live(now base.Time, yield func(row))
	count(now base.Time) int
}

type namedWorkload struct {
	name string
	make func(r *rand.Rand) workload
}

func workloads(o Options) []namedWorkload {
	updated := func(draw func(r *rand.Rand) int64) func(r *rand.Rand) workload {
		return func(r *rand.Rand) workload { return &updates{r: r, o: o, draw: draw, versions: make([]int64, o.Keys)} }
	}
	return []namedWorkload{
		{"uniform", updated(func(r *rand.Rand) int64 { return r.Int64N(o.Keys) })},
		{"zipf", updated(func(r *rand.Rand) int64 { // the frequency of the key of rank k is proportional to 1/k
			rank := int64(math.Exp(r.Float64()*math.Log(float64(o.Keys+1)))) - 1
			return int64(mix(uint64(rank)) % uint64(o.Keys))
		})},
		{"ttl", func(r *rand.Rand) workload {
			return &sessions{r: r, o: o, rows: map[int64]row{}, used: map[base.Time]int{}}
		}},
		{"expire", func(r *rand.Rand) workload { return &appends{r: r, o: o, ends: map[base.Time][]row{}} }},
	}
}

func schemaOf(names ...string) segment.Schema {
	s := make(segment.Schema, len(names))
	for i, n := range names {
		s[i] = arrow.Field{Name: n, Type: int64Type}
	}
	return s
}

// updates updates the rows of a fixed set of keys.
type updates struct {
	r        *rand.Rand
	o        Options
	draw     func(r *rand.Rand) int64
	versions []int64 // version of the row by key; 0: no row
	rows     int
}

func (u *updates) spec() objstate.Spec {
	return objstate.Spec{Name: "t", Schema: schemaOf("count", "sum", "last", "time")}
}

func (u *updates) second(now base.Time, put func(row)) {
	for range u.o.Rows {
		k := u.draw(u.r)
		if u.versions[k]++; u.versions[k] == 1 {
			u.rows++
		}
		put(u.row(k))
	}
}

func (u *updates) row(k int64) row {
	v := u.versions[k]
	return row{key: k, values: [columns]int64{v, v * (k % 1000), int64(mix(uint64(k)<<20+uint64(v)) >> 33),
		1_700_000_000_000_000 + v*1_000_003}}
}

func (u *updates) live(_ base.Time, yield func(row)) {
	for k, v := range u.versions {
		if v > 0 {
			yield(u.row(int64(k)))
		}
	}
}

func (u *updates) count(base.Time) int { return u.rows }

const second = base.Time(1e6)

// retention returns the longest lifetime of rows that expire. It is a sixth of the simulated time,
// so that several generations of rows expire.
func (o Options) retention() base.Time { return base.Time(max(10, o.Snapshots/6)) * second }

// appends only inserts rows. Each has an end time, at which its period expires.
type appends struct {
	r    *rand.Rand
	o    Options
	next int64
	ends map[base.Time][]row // live rows by end time
	rows int
}

func (a *appends) spec() objstate.Spec {
	return objstate.Spec{
		Name:          "t",
		Schema:        schemaOf("count", "sum", "last", "time"),
		PeriodWidth:   int64(a.o.retention() / 10),
		ExpiredBefore: func(w base.Time) base.Time { return w },
		Time:          func(suffix []byte) base.Time { return base.Time(binary.BigEndian.Uint64(suffix)) },
	}
}

func (a *appends) second(now base.Time, put func(row)) {
	a.rows -= len(a.ends[now])
	delete(a.ends, now)
	half := a.o.retention() / second / 2
	for range a.o.Rows {
		a.next++
		n := a.next
		x := row{key: n, at: now + (half+1+base.Time(a.r.Int64N(int64(half))))*second,
			values: [columns]int64{n % 100, n % 10_000, int64(mix(uint64(n)) >> 33), int64(now)}}
		a.ends[x.at] = append(a.ends[x.at], x)
		a.rows++
		put(x)
	}
}

func (a *appends) live(_ base.Time, yield func(row)) {
	for _, rows := range a.ends {
		for _, x := range rows {
			yield(x)
		}
	}
}

func (a *appends) count(base.Time) int { return a.rows }

// sessions writes each key briefly and then abandons it, so only compaction can enforce its TTL.
type sessions struct {
	r     *rand.Rand
	o     Options
	first int64         // first key in use
	rows  map[int64]row // may include expired rows
	used  map[base.Time]int
	alive int
}

func (s *sessions) ttl() base.Time { return s.o.retention() / 2 }

func (s *sessions) spec() objstate.Spec {
	spec := objstate.Spec{Name: "t", Schema: schemaOf("count", "sum", "last", "used")}
	for _, f := range spec.Schema[:3] {
		spec.TTLs = append(spec.TTLs, objstate.TTL{Value: f.Name, LastUsed: "used", Length: s.ttl()})
	}
	return spec
}

// second updates random keys in a sliding key range. A key stays in range for a tenth of the TTL.
func (s *sessions) second(now base.Time, put func(row)) {
	s.alive -= s.used[now-s.ttl()]
	delete(s.used, now-s.ttl())
	fresh := int64(max(1, s.o.Rows/4))
	s.first += fresh
	for range s.o.Rows {
		k := s.first + s.r.Int64N(fresh*int64(max(1, s.ttl()/second/10)))
		x := s.rows[k]
		if s.isLive(x, now) {
			s.used[base.Time(x.values[3])]--
			s.alive--
		} else {
			x = row{key: k}
		}
		n := x.values[0] + 1
		x.values = [columns]int64{n, n * (k % 1000), int64(mix(uint64(k)<<20+uint64(n)) >> 33), int64(now)}
		s.used[now]++
		s.alive++
		s.rows[k] = x
		put(x)
	}
}

func (s *sessions) isLive(x row, now base.Time) bool {
	return x.values[0] > 0 && now-base.Time(x.values[3]) < s.ttl()
}

func (s *sessions) live(now base.Time, yield func(row)) {
	for k, x := range s.rows {
		if !s.isLive(x, now) {
			delete(s.rows, k)
			continue
		}
		yield(x)
	}
}

func (s *sessions) count(base.Time) int { return s.alive }

// mix is the splitmix64 finalizer.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}
