package checkpoint

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// Ledger is the worker's side of the commit protocol. It chains each snapshot to its base and
// buffers the last snapshot until it is committed. After a coordinator failover, the group
// resubmits that snapshot instead of restarting. A Ledger is safe for concurrent use.
type Ledger struct {
	paths Paths
	run   string
	group uint32

	mu               sync.Mutex
	term, generation uint64
	requested        uint64       // highest snapshot number requested
	base             snapshotName // the last snapshot known to be committed
	last             snapshotName // the last snapshot submitted; equals base once committed
	uncommitted      *Submission  // data of last; nil if it is committed or cannot be resubmitted
}

// snapshotName identifies a snapshot of a group.
type snapshotName struct {
	n  uint64
	id string
}

// Submission is a report together with the objects that it added to the bucket.
type Submission struct {
	Report *pb.Report
	Bodies map[string]objstore.Pieces // by key
}

// maxKept limits the bytes buffered for resubmission. Above it, a failover restarts the group.
const maxKept = 256 << 20

// NewLedger returns the ledger of a group that starts from manifest.
func NewLedger(manifest *pb.Manifest, group uint32) *Ledger {
	g := GroupOf(manifest, group)
	return &Ledger{
		paths:      NewPaths(manifest.Job),
		run:        manifest.Run,
		group:      group,
		term:       manifest.Term,
		generation: g.Generation,
		requested:  g.Snapshot,
		base:       snapshotName{g.Snapshot, g.SnapshotId},
		last:       snapshotName{g.Snapshot, g.SnapshotId},
	}
}

// Fence returns the current term and generation of the group.
func (l *Ledger) Fence() (term, generation uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.generation
}

// Request handles a snapshot request. take is false if the request is stale or a duplicate. If
// resubmit is true, the group must answer with Resubmit instead of taking a new snapshot.
func (l *Ledger) Request(c *pb.Snapshot) (take, resubmit bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.Term != l.term || c.Generation != l.generation || c.Snapshot <= l.requested {
		return false, false
	}
	l.requested = c.Snapshot
	return true, l.needsResubmit()
}

// NeedsResubmit reports whether a snapshot from an earlier term is still uncommitted.
func (l *Ledger) NeedsResubmit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.needsResubmit()
}

func (l *Ledger) needsResubmit() bool {
	return l.uncommitted != nil && l.uncommitted.Report.Term != l.term
}

// Pack returns the key of a new pack for snapshot n.
func (l *Ledger) Pack(n uint64, random string) string {
	term, _ := l.Fence()
	return l.paths.Pack(term, n, random)
}

// Begin returns an empty report for snapshot n, with its fencing tokens and base filled in.
func (l *Ledger) Begin(n uint64, id string) *pb.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &pb.Report{
		Group:      l.group,
		Term:       l.term,
		Generation: l.generation,
		Run:        l.run,
		Snapshot:   n,
		SnapshotId: id,
		Base:       l.last.n,
		BaseId:     l.last.id,
	}
}

// Submit records that a report is about to be sent. Its objects have been uploaded.
func (l *Ledger) Submit(r *pb.Report, bodies map[string]objstore.Pieces) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := 0
	for _, b := range bodies {
		size += b.Len()
	}
	l.last = snapshotName{r.Snapshot, r.SnapshotId}
	if l.uncommitted = nil; size <= maxKept && !spilled(r, bodies) {
		l.uncommitted = &Submission{r, bodies}
	}
}

// spilled reports whether a report references spilled packs. It then cannot be resubmitted: the
// next term may collect those packs, and their bytes are no longer in memory.
func spilled(r *pb.Report, bodies map[string]objstore.Pieces) bool {
	for i := range newObjects(r) {
		if _, ok := bodies[r.Objects[i].Key]; !ok {
			return true
		}
	}
	return false
}

// Last reports whether id identifies the last submitted snapshot.
func (l *Ledger) Last(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last.id == id
}

// Committed releases the buffered snapshot if manifest contains it.
func (l *Ledger) Committed(manifest *pb.Manifest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.committed(manifest)
}

func (l *Ledger) committed(manifest *pb.Manifest) {
	if g := GroupOf(manifest, l.group); g != nil && g.Snapshot == l.last.n && g.SnapshotId == l.last.id {
		l.base, l.uncommitted = l.last, nil
	}
}

// Claim returns the claim with which the group registers with the next coordinator. rows is the
// number of rows that its splits had in the manifest from which the group started.
func (l *Ledger) Claim(rows int64) *pb.Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &pb.Claim{
		Run:         l.run,
		Group:       l.group,
		Generation:  l.generation,
		Snapshot:    l.last.n,
		SnapshotId:  l.last.id,
		Base:        l.base.n,
		BaseId:      l.base.id,
		CanResubmit: l.uncommitted != nil,
		Requested:   l.requested,
		Rows:        rows,
	}
}

// CanResume reports whether a claim lets its worker continue without a restart. No other worker may
// have run the group since, and its last snapshot must be committed or resubmittable.
func CanResume(manifest *pb.Manifest, c *pb.Claim) bool {
	g := GroupOf(manifest, c.Group)
	if g == nil || c.Run != manifest.Run || g.Previous < 0 || uint64(g.Previous) != c.Generation {
		return false
	}
	return g.Snapshot == c.Snapshot && g.SnapshotId == c.SnapshotId ||
		c.CanResubmit && g.Snapshot == c.Base && g.SnapshotId == c.BaseId
}

// Resume adopts a new coordinator's term and generation. If it returns false, the group must
// restart.
func (l *Ledger) Resume(manifest *pb.Manifest, rows int64) bool {
	if !CanResume(manifest, l.Claim(rows)) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term, l.generation = manifest.Term, GroupOf(manifest, l.group).Generation
	l.committed(manifest)
	return true
}

// Resubmit renumbers the uncommitted snapshot as n in the current term. The caller must upload its
// objects again, under their new keys.
func (l *Ledger) Resubmit(n uint64, id string, random func() string) *Submission {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.uncommitted
	c := proto.CloneOf(was.Report)
	c.Term, c.Generation, c.Snapshot, c.SnapshotId = l.term, l.generation, n, id
	// Compactions are valid only in the term that scheduled them.
	c.Compactions = nil
	f := &Submission{c, map[string]objstore.Pieces{}}
	for _, o := range c.Objects {
		if body, ok := was.Bodies[o.Key]; ok {
			o.Key = l.paths.Pack(l.term, n, random())
			f.Bodies[o.Key] = body
		}
	}
	for _, p := range c.Partitions {
		for _, ref := range p.Refs {
			ref.Snapshot = n
		}
	}
	for _, e := range c.Exchanges {
		e.Snapshot = n
	}
	for _, d := range c.DeadSections {
		d.Snapshot = n
	}
	// Renumber new outputs too. The new coordinator may have given the old number to another group,
	// which could open an output with the same id.
	for _, o := range c.Outputs {
		if len(o.Schema) > 0 {
			o.Key.Number = n
		}
	}
	return f
}

// Keys returns the keys of the objects that the report added, in the order of the report.
func (f *Submission) Keys() []string {
	var keys []string
	for _, o := range f.Report.Objects {
		if _, ok := f.Bodies[o.Key]; ok && !slices.Contains(keys, o.Key) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}
