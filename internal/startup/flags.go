package startup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/control/repair"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// defaultPartitions is the number of keyed partitions of a new run.
const defaultPartitions = 1024

// Values of --existing-output, the policy for a destination that another run owns.
const (
	RefuseExisting  = "refuse"
	AdoptExisting   = "adopt"   // keep the existing outputs
	ReplaceExisting = "replace" // delete the existing outputs first
)

// Flags are the options of a start, which the user and the process's role determine. The first
// fields mean the same as in run.Options.
type Flags struct {
	Fresh, Drain, AllowStateLoss, UntilIdle bool

	Claim        bool
	Forget       []string
	Resnapshot   []string
	Rebuild      []string
	Existing     string // empty, RefuseExisting, AdoptExisting or ReplaceExisting
	Partitions   int    // 0: the default, or the committed count
	Lanes        int
	MaxBad       float64
	DisableRules []string

	Cluster    bool // the process coordinates workers in other processes
	Invocation bool // the process is a short-lived function
	// StandbyOf is the fingerprint of the committed graph when the process became a standby. It is
	// empty if the process has not been one.
	StandbyOf string
	// Rejections has the errors with which results have ended the previous term.
	Rejections        []*pb.Rejection
	rejectedAt        time.Time       // set by Prepare
	earlierRejections []*pb.Rejection // of the term before that
	// Retry names the failed results that the start builds again, although the user has not named
	// them.
	Retry []string

	// Requests has the requests of clients that were in the bucket when the start began.
	Requests   []clientview.Request
	refusals   map[string]*plan.Refusal // by id: the requests that an earlier attempt of the start has blamed
	oneRequest bool                     // the start applies at most one, to find out which is to blame
	clients    clientEdit               // set by Prepare

	isLaterTerm bool // the process has started the job before
	// hadAllowStateLoss is set if an earlier term had the flag. Some errors of a source show only
	// once it is read, so the owner could not otherwise agree to set its readers aside.
	hadAllowStateLoss bool

	Repair    string // the id of the requested repair that this start carries out; empty if there is none
	Confirmed bool   // its author has agreed to the deletion of published output

	rows []repair.Rows // that the repair asks for
}

// Applied returns the flags for a later start in the same process, without the one-time actions.
func (f Flags) Applied() Flags {
	f.Fresh, f.Resnapshot, f.Rebuild, f.Rejections = false, nil, nil, nil
	f.Retry, f.isLaterTerm = nil, true
	f.Requests, f.refusals, f.oneRequest = nil, nil, false
	return f
}

// ForReplan returns the flags for a start that a mirror, a client or a rejection has caused. The
// user cannot confirm a loss then, so it may drop only the state of mirrored tables and failed
// results.
func (f Flags) ForReplan(rejections []*pb.Rejection) Flags {
	f.earlierRejections = f.Rejections
	f.hadAllowStateLoss = f.ownerAcceptsLoss()
	f = f.Applied()
	f.AllowStateLoss, f.Existing, f.Rejections = false, "", rejections
	return f
}

func (f Flags) wasStandby() bool { return f.StandbyOf != "" }

// partitions returns the number of partitions of a new stage.
func (f Flags) partitions() int { return cmp.Or(f.Partitions, defaultPartitions) }

// live reports whether a source is unbounded, so that the end of its current input closes no
// windows.
func (f Flags) live(source *plan.Node) bool {
	return DiscovererOf(source) != nil || (f.UntilIdle && !connectors.OfSource(source.Impl).Fixed)
}

// DiscovererOf returns a source's split enumerator, or nil if its splits are fixed.
func DiscovererOf(source *plan.Node) connectors.Discoverer {
	if d, ok := source.Impl.(connectors.Discoverer); ok && d.Capabilities().DiscoverEvery > 0 {
		return d
	}
	return nil
}

// rereads reports whether n is a source without snapshots that is read again from the beginning.
func (f Flags) rereads(n *plan.Node) bool {
	_, isCaptured := connectors.AsCapture(n.Impl)
	return !isCaptured && slices.Contains(f.Resnapshot, n.Name)
}

// resnapshots reports whether n is downstream of a table that is being resnapshotted.
func (f Flags) resnapshots(p *plan.Plan, n *plan.Node) bool {
	return slices.ContainsFunc(p.SourcesOf(n), func(s *plan.Node) bool {
		return slices.Contains(f.Resnapshot, s.Name) && planner.IsRereadWhole(s.Impl)
	})
}

// afterStandby returns the flags that apply to a coordinator that has been a standby. It usually has
// the same flags as the leader, which has already applied the one-time actions.
func (f Flags) afterStandby(last *pb.Manifest) (flags Flags, notices []string) {
	if !f.Cluster || !f.wasStandby() {
		return f, nil
	}
	if f.Fresh && last != nil {
		notices = append(notices, "Ignoring --fresh: another coordinator ran the job while this one was a standby, "+
			"so this one continues it.")
		f.Fresh = false
	}
	if len(f.Resnapshot) > 0 {
		notices = append(notices, "Ignoring --resnapshot: another coordinator ran the job while this one was a standby.")
		f.Resnapshot = nil
	}
	if len(f.Rebuild) > 0 {
		notices = append(notices, "Ignoring --rebuild: another coordinator ran the job while this one was a standby.")
		f.Rebuild = nil
	}
	return f, notices
}

// checkRebuild returns an error if --rebuild names anything but a materialized view in SQL, or a
// failed result of last, which may be nil.
func (f Flags) checkRebuild(p *plan.Plan, last *pb.Manifest) error {
	var views []string
	for _, q := range p.Queries {
		if q.IsView && !q.IsRecomputed {
			views = append(views, q.Name)
		}
	}
	for _, r := range checkpoint.FailedResults(last) {
		if !checkpoint.IsDeclined(r) {
			views = append(views, r.Name)
		}
		// The request of a client has been checked already.
		if r.Failure.LosesInput && slices.Contains(f.Rebuild, r.Name) && !f.AllowStateLoss && f.clients.applied == nil {
			return base.WithKind(base.Invalid, fmt.Errorf("--rebuild %s: input of the view's earlier rows may have "+
				"expired; to build it from the input that remains, add --allow-state-loss", r.Name))
		}
	}
	for _, name := range f.Rebuild {
		if !slices.Contains(views, name) {
			return base.WithKind(base.Invalid, fmt.Errorf("--rebuild %s: the job has no failed result, and no materialized "+
				"view in SQL, of this name; it has %s", name, cmp.Or(strings.Join(views, ", "), "none")))
		}
	}
	return nil
}

// sourcesOfTables replaces the name of each table by the names of its sources, which edits may have
// renamed.
func sourcesOfTables(names []string, last *pb.Manifest) (sources []string) {
	for _, name := range names {
		before := len(sources)
		for _, s := range last.GetSources() {
			if plan.TableOfSource(s.Name) == name {
				sources = append(sources, s.Name)
			}
		}
		if len(sources) == before {
			sources = append(sources, name)
		}
	}
	return sources
}

// sourcesToResnapshot returns the sources that a start from last reads again. It fails if the user
// has named a source that captures no table. It omits the sources that this start removes, as when
// an edited SQL query reads its table again under a new name.
func (f Flags) sourcesToResnapshot(p *plan.Plan, last *pb.Manifest) ([]string, error) {
	asked := slices.DeleteFunc(slices.Clone(f.Resnapshot), func(name string) bool {
		m, _ := mirrorOf(p, name) // its plan has taken care of that
		return m != "" || (p.Node(name) == nil && checkpoint.SourceOf(last, name) != nil)
	})
	asked = withTwins(p, last, asked)
	var names []string
	for _, n := range p.Nodes {
		if n.Source == nil || n.IsMirrored() {
			continue
		}
		if n.IsMirrorCatalog() || capturesTable(n, last) {
			names = append(names, n.Name)
		}
	}
	for _, name := range asked {
		if !slices.Contains(names, name) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("--resnapshot %s: the job has no source of this name that "+
				"captures a database table; it has %s", name, cmp.Or(strings.Join(names, ", "), "none")))
		}
	}
	if f.Fresh {
		return asked, nil
	}
	return resnapshotsOf(p, last, asked), nil
}

// capturesTable reports whether a source follows a change log or reads change events.
func capturesTable(n *plan.Node, last *pb.Manifest) bool {
	if n.Impl == nil { // the node is from the committed plan, which has no connectors
		return n.Source.Capture != nil || checkpoint.SourceOf(last, n.Name).GetChangeLog() != ""
	}
	_, isCaptured := connectors.AsCapture(n.Impl)
	return isCaptured || connectors.OfSource(n.Impl).Changes
}

// withTwins expands the names of SQL tables. If a table no longer has a source of the same
// name, its name is replaced with the names of its running sources, such as orders.2.
func withTwins(p *plan.Plan, last *pb.Manifest, asked []string) (names []string) {
	for _, name := range asked {
		isReplaced := false
		for _, n := range p.Nodes {
			if n.Source == nil || p.Node(name) != nil || plan.TableOfSource(n.Name) != name {
				continue
			}
			isReplaced = true
			if checkpoint.SourceOf(last, n.Name) != nil {
				names = append(names, n.Name)
			}
		}
		if !isReplaced {
			names = append(names, name)
		}
	}
	return names
}

// resnapshotsOf returns the sources that a start from old must read again: the sources that the
// user has named and, after a recovery, every captured table. A database releases its log at each
// commit, so the log no longer reaches back to a restored checkpoint.
func resnapshotsOf(p *plan.Plan, old *pb.Manifest, asked []string) []string {
	names := slices.Clone(asked)
	// SQL may read a table a second time under a name like orders.2, which needs the snapshot for
	// the same reason.
	for _, n := range p.Nodes {
		if n.IsMirrored() {
			continue
		}
		isOriginal := func(name string) bool {
			original := p.Node(name)
			return strings.HasPrefix(n.Name, name+".") && original != nil && original.Source != nil &&
				original.Source.Identity == n.Source.Identity
		}
		isRunning := n.Source != nil && checkpoint.SourceOf(old, n.Name) != nil
		if isRunning && !slices.Contains(names, n.Name) && slices.ContainsFunc(asked, isOriginal) {
			names = append(names, n.Name)
		}
	}
	if old.GetRecovery() == nil {
		return names
	}
	for _, n := range p.Nodes {
		_, captures := connectors.AsCapture(n.Impl)
		if captures && !n.IsMirrored() && checkpoint.SourceOf(old, n.Name) != nil && !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// partitionMismatch describes a conflict between --partitions and the manifest, if there is one.
func (f Flags) partitionMismatch(old *pb.Manifest) []string {
	if f.Cluster {
		return nil // the job may have been rescaled since the flag was set
	}
	for _, st := range old.Stages {
		if n := checkpoint.CountOf(st); f.Partitions != 0 && f.Partitions != n {
			return []string{fmt.Sprintf("--partitions is %d, but the job has %d", f.Partitions, n)}
		}
	}
	return nil
}

// mirrorOf splits an argument of --resnapshot into a mirror name and a table name, which may be empty.
// It returns no mirror for the name of any other source.
func mirrorOf(p *plan.Plan, name string) (mirror, table string) {
	for _, n := range catalogsOf(p) {
		if rest, ok := strings.CutPrefix(name+".", n.Name+"."); ok {
			return n.Name, strings.TrimSuffix(rest, ".")
		}
	}
	return "", ""
}
