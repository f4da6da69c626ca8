package inline

import "sync"

// Pool limits the memory of all statements together. Without it, statements whose clients have
// stopped reading would each keep a whole Budget. It is safe for concurrent use.
type Pool struct {
	limit int64
	free  int64 // the bytes of each share that do not count, so that small statements run even if the pool is full

	mu   sync.Mutex // also guards the fields of the shares
	used int64
}

// NewPool returns a pool of some bytes, or a larger one if a statement with the given Budget.Limit
// would not fit.
func NewPool(bytes, statement int64) *Pool {
	const connections = 100 // Their free bytes add at most a quarter to the pool.
	limit := max(bytes, statement+statement/4)
	return &Pool{limit: limit, free: min(SmallBytes, limit/4/connections)}
}

// Share is the part of a Pool that one statement holds. A nil Share has no limit.
type Share struct {
	pool *Pool
	shareBytes
	isClosed bool
}

type shareBytes struct {
	peak     int64 // of the statement's Budget, because a batch stays in memory until the client has read it
	buffers  int64 // in which operators build their batches, and which no Budget counts
	optional int64 // see Offer
}

// charge returns the bytes of a share that count against the limit.
func (p *Pool) charge(b shareBytes) int64 {
	// The buffers are an estimate, which must not make a statement fail on its own.
	return max(0, b.peak+min(b.buffers, p.limit/8)+b.optional-p.free)
}

// Share returns an empty share, which the caller must close. If p is nil, so is the result.
func (p *Pool) Share() *Share {
	if p == nil {
		return nil
	}
	return &Share{pool: p}
}

// resize changes a share and reports true, unless that would raise the pool's use above a limit. The
// caller holds the lock.
func (s *Share) resize(to shareBytes, limit int64) bool {
	if s.isClosed { // The budget of a materialized view outlives its statement.
		return true
	}
	growth := s.pool.charge(to) - s.pool.charge(s.shareBytes)
	if growth > 0 && s.pool.used+growth > limit {
		return false
	}
	s.pool.used += growth
	s.shareBytes = to
	return true
}

// cover grows the share to the given use of a Budget, and by some buffers. It returns a *MemoryError
// if the pool has no room.
func (s *Share) cover(used, buffers int64) error {
	if s == nil {
		return nil
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	to := s.shareBytes
	to.peak = max(to.peak, used)
	to.buffers += buffers
	if !s.resize(to, s.pool.limit+s.optional) { // Its own optional bytes must not make it fail.
		return &MemoryError{Limit: s.pool.limit, IsShared: true}
	}
	return nil
}

// Offer adds bytes that the statement can do without, and reports whether it may use them. It leaves
// half of the pool for statements that would otherwise fail.
func (s *Share) Offer(bytes int64) bool {
	if s == nil {
		return true
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	to := s.shareBytes
	to.optional += bytes
	return s.resize(to, s.pool.limit/2)
}

// shrink lowers the share to the given use of a Budget.
func (s *Share) shrink(used int64) {
	if s == nil {
		return
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.resize(shareBytes{peak: min(s.peak, used)}, 0)
}

// Close returns the share to its pool.
func (s *Share) Close() {
	if s == nil {
		return
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.resize(shareBytes{}, 0)
	s.isClosed = true
}

// chargeBuffers accounts for a batch that a node emits. The node keeps buffers for its largest one.
func (n *node) chargeBuffers(rows int, bytes int64) error {
	const rowBytes = 32 // for selections, hashes, and the intermediate values of expressions
	bytes += rowBytes * int64(rows)
	growth := bytes - n.buffers
	if growth <= 0 || n.flow.Memory == nil {
		return nil
	}
	n.buffers = bytes
	return n.flow.Memory.Share.cover(0, growth)
}
