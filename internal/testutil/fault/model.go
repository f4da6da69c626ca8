package fault

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// Latency is a log-normal distribution of the time to the first byte of a response. If P99 is not
// above Median, every request takes Median.
type Latency struct{ Median, P99 time.Duration }

// Model describes the speed and the failures of a store. A zero field imposes nothing.
type Model struct {
	Read, Write, List Latency       // Stat and Delete count as reads
	Connect           time.Duration // added to the first request of an HTTP connection
	BytesPerSecond    float64       // of one request; all requests together have no limit
	// Late, Throttled and Unanswered are the shares of requests that meet each Mishap.
	Late, Throttled, Unanswered float64
}

// S3 returns a model of S3 Standard within its region. The latencies and the bandwidth are at the fast
// end of published measurements, and the shares of failures are assumptions.
func S3() Model {
	return Model{
		Read:           Latency{25 * time.Millisecond, 100 * time.Millisecond},
		Write:          Latency{45 * time.Millisecond, 140 * time.Millisecond},
		List:           Latency{35 * time.Millisecond, 110 * time.Millisecond},
		Connect:        5 * time.Millisecond,
		BytesPerSecond: 90e6,
		Late:           1.0 / 2000,
		Throttled:      1.0 / 10_000,
		Unanswered:     1.0 / 100_000,
	}
}

// S3Express returns S3 with the latencies of S3 Express One Zone.
func S3Express() Model {
	m := S3()
	m.Read = Latency{4 * time.Millisecond, 12 * time.Millisecond}
	m.Write = Latency{7 * time.Millisecond, 33 * time.Millisecond}
	m.List = Latency{10 * time.Millisecond, 27 * time.Millisecond}
	return m
}

// WithoutMishaps returns the model for Network.Bucket, which lies above the client that would retry or hedge them.
func (m Model) WithoutMishaps() Model {
	m.Late, m.Throttled, m.Unanswered = 0, 0, 0
	return m
}

// Fixed returns a model in which every request takes the same time. Inside a testing/synctest bubble,
// it gives exact numbers of trips.
func Fixed(latency time.Duration) Model {
	l := Latency{Median: latency}
	return Model{Read: l, Write: l, List: l}
}

// Mishap is a way in which a request goes wrong.
type Mishap int

// Mishaps.
const (
	Late       Mishap = iota + 1 // the response comes two seconds late
	Throttled                    // the request has no effect, and gets the status 503
	Unanswered                   // the request has no effect, and no response ever comes
	Stalled                      // the body of the response stops halfway
)

const lateBy = 2 * time.Second

// Accident makes chosen requests go wrong.
type Accident struct {
	Op     Op
	Key    string // part of the key
	Skip   int    // number of matching requests to spare first
	Count  int    // number of requests to hit
	Mishap Mishap
}

// Request is a request that has ended.
type Request struct {
	Op           Op
	Key          string // a prefix for List
	Bytes        int64  // of the body that was read or written
	Mishap       Mishap
	Began, Ended time.Time
}

// Stats summarizes requests.
type Stats struct {
	Requests      map[Op]int
	Read, Written int64 // bytes
	Connections   int   // HTTP connections that were opened
	// Trips is the length of the longest chain of requests of which each began after the previous one
	// had ended. Unlike a duration, it hardly depends on the speed of the machine.
	Trips int
}

// Reads returns the number of requests that read an object or its metadata.
func (s Stats) Reads() int { return s.Requests[Get] + s.Requests[GetRange] + s.Requests[Stat] }

// Network imposes a Model on the requests for a store, and records them. Put it in front of a bucket
// with Bucket, or in front of an S3 server with Handler. It is safe for concurrent use.
type Network struct {
	mu          sync.Mutex
	model       Model
	random      *rand.Rand
	accidents   []Accident
	requests    []Request
	peers       map[string]bool // remote addresses of the connections so far
	connections int
}

// NewNetwork returns a network that draws its latencies and failures from a fixed seed.
func NewNetwork(m Model) *Network {
	return &Network{model: m, random: rand.New(rand.NewPCG(1, 1)), peers: map[string]bool{}}
}

// SetModel changes the model for later requests.
func (n *Network) SetModel(m Model) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.model = m
}

// Cause adds an accident.
func (n *Network) Cause(a Accident) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.accidents = append(n.accidents, a)
}

// Reset forgets the requests and connections so far.
func (n *Network) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests, n.connections = nil, 0
}

// Requests returns the requests that have ended since the last Reset.
func (n *Network) Requests() []Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.requests)
}

// Stats summarizes the requests that have ended since the last Reset.
func (n *Network) Stats() Stats {
	requests := n.Requests()
	s := Stats{Requests: map[Op]int{}, Trips: Trips(requests)}
	for _, r := range requests {
		s.Requests[r.Op]++
		if r.Op.Writes() {
			s.Written += r.Bytes
		} else {
			s.Read += r.Bytes
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	s.Connections = n.connections
	return s
}

// Trips returns Stats.Trips for a selection of requests.
func Trips(requests []Request) (trips int) {
	// Taking the request that ends first finds the longest chain, as in interval scheduling.
	byEnd := slices.SortedFunc(slices.Values(requests), func(a, b Request) int {
		return cmp.Or(a.Ended.Compare(b.Ended), a.Began.Compare(b.Began))
	})
	var last time.Time
	for _, r := range byEnd {
		if !r.Began.Before(last) {
			trips, last = trips+1, r.Ended
		}
	}
	return trips
}

// transit is a request in progress.
type transit struct {
	Request
	network        *Network
	latency        time.Duration
	bytesPerSecond float64
	recorded       bool
}

// begin draws the latency and the mishap of a request. peer identifies its connection, if it has one.
func (n *Network) begin(op Op, key, peer string) *transit {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := &transit{network: n, latency: n.drawLatency(op), bytesPerSecond: n.model.BytesPerSecond}
	t.Request = Request{Op: op, Key: key, Mishap: n.drawMishap(op, key), Began: clock.Real().Now()}
	if peer != "" && !n.peers[peer] {
		n.peers[peer] = true
		n.connections++
		t.latency += n.model.Connect
	}
	if t.Mishap == Late {
		t.latency += lateBy
	}
	return t
}

func (n *Network) drawLatency(op Op) time.Duration {
	l := n.model.Read
	switch op {
	case Put, PutIf:
		l = n.model.Write
	case List:
		l = n.model.List
	}
	if l.Median == 0 || l.P99 <= l.Median {
		return l.Median
	}
	const z99 = 2.326 // 99th percentile of the standard normal distribution
	spread := math.Pow(float64(l.P99)/float64(l.Median), n.random.NormFloat64()/z99)
	return time.Duration(float64(l.Median) * spread)
}

func (n *Network) drawMishap(op Op, key string) Mishap {
	for i := range n.accidents {
		a := &n.accidents[i]
		switch {
		case a.Count == 0 || a.Op != op || !strings.Contains(key, a.Key):
			// It is over, or concerns other requests.
		case a.Skip > 0:
			a.Skip--
		default:
			a.Count--
			return a.Mishap
		}
	}
	switch x, m := n.random.Float64(), n.model; {
	case x < m.Throttled:
		return Throttled
	case x < m.Throttled+m.Unanswered:
		return Unanswered
	case x < m.Throttled+m.Unanswered+m.Late:
		return Late
	}
	return 0
}

// await waits until the first byte of the response is due.
func (t *transit) await(ctx context.Context) error {
	if t.Mishap == Unanswered {
		<-ctx.Done()
		return ctx.Err()
	}
	return sleep(ctx, t.latency)
}

// transfer counts the bytes of a body, and waits for as long as they take.
func (t *transit) transfer(ctx context.Context, bytes int64) error {
	t.Bytes += bytes
	if t.bytesPerSecond == 0 {
		return nil
	}
	return sleep(ctx, time.Duration(float64(bytes)/t.bytesPerSecond*float64(time.Second)))
}

// end records the request, unless it is recorded already.
func (t *transit) end() {
	if t.recorded {
		return
	}
	t.recorded, t.Ended = true, clock.Real().Now()
	t.network.mu.Lock()
	defer t.network.mu.Unlock()
	t.network.requests = append(t.network.requests, t.Request)
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	return clock.Real().Sleep(ctx, d)
}
