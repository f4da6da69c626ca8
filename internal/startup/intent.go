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
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Intent is the goal of one attempt to start. It is derived from the flags of the
// process and each Attempt.
type Intent struct {
	Flags // with the consent that applies to this attempt
	request.Action

	StandbyOf  string          // as in Attempt
	Rejections []*pb.Rejection // the errors of the results to set aside
	Retry      []string        // the failed results to build again automatically

	remedied    []*pb.Rejection // the errors for which the job itself has decided to read tables again
	retyped     []*pb.Rejection // those of them whose tables get new sources, and are not in Resnapshot
	rejectedAt  time.Time
	isLaterTerm bool

	damage        *pb.Rejection // has ended the previous term; may be nil
	damagedTables []string      // those of Resnapshot that replace the damaged state
	due           []*pb.Result  // see dueInTerm

	repairs  repairs
	clients  clientEdit
	amending *amending // nil unless the term continues

	misfits map[planner.Result]string // the errors of the results that count as unbound
}

// asksForSnapshot reports whether the owner, rather than the job itself, wants tables to be read again.
func (in Intent) asksForSnapshot() bool {
	return len(in.Resnapshot) > 0 && in.remedied == nil && in.damagedTables == nil
}

// wasStandby reports whether the start only continues the work of another leader.
func (in Intent) wasStandby() bool { return in.StandbyOf != "" && in.repairs.applied == nil }

// partitions returns the number of partitions of a new stage.
func (in Intent) partitions() int { return cmp.Or(in.Partitions, defaultPartitions) }

// live reports whether a source is unbounded, so that the end of its current input closes no
// windows.
func (in Intent) live(source *plan.Node) bool {
	return DiscovererOf(source) != nil || (in.UntilIdle && !connectors.OfSource(source.Impl).Fixed)
}

// DiscovererOf returns a source's split enumerator, or nil if its splits are fixed.
func DiscovererOf(source *plan.Node) connectors.Discoverer {
	if d, ok := source.Impl.(connectors.Discoverer); ok && d.Capabilities().DiscoverEvery > 0 {
		return d
	}
	return nil
}

// rereads reports whether n is a source without snapshots that is read again from the beginning.
func (in Intent) rereads(n *plan.Node) bool {
	_, isCaptured := connectors.AsCapture(n.Impl)
	return !isCaptured && slices.Contains(in.Resnapshot, n.Name)
}

// resnapshots reports whether n is downstream of a table that is being resnapshotted.
func (in Intent) resnapshots(p *plan.Plan, n *plan.Node) bool {
	return slices.ContainsFunc(p.SourcesOf(n), func(s *plan.Node) bool {
		return slices.Contains(in.Resnapshot, s.Name) && planner.IsRereadWhole(s.Impl)
	})
}

// checkRebuild returns an error if --rebuild names anything but a materialized view in SQL, or a
// failed result of last, which may be nil.
func (in Intent) checkRebuild(p *plan.Plan, last *pb.Manifest) error {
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
		if r.Failure.LosesInput && slices.Contains(in.Rebuild, r.Name) && !in.AllowStateLoss && in.clients.applied == nil {
			return base.WithKind(base.Invalid, fmt.Errorf("--rebuild %s: input of its earlier rows may have "+
				"expired; to build it from the input that remains, add --allow-state-loss.%s", r.Name,
				checkpoint.RebuildCaution(r)))
		}
	}
	for _, name := range in.Rebuild {
		if !slices.Contains(views, name) {
			return base.WithKind(base.Invalid, fmt.Errorf("--rebuild %s: the job has no failed result, and no materialized "+
				"view in SQL, of this name; it has %s", name, cmp.Or(strings.Join(views, ", "), "none")))
		}
	}
	return nil
}

// sourcesOfTables replaces the name of each table by the names of its sources, which edits may have
// renamed.
func sourcesOfTables(names []string, stored *plan.Plan) (sources []string) {
	for _, name := range names {
		before := len(sources)
		for _, s := range stored.Nodes {
			if s.Source != nil && s.TableName() == name {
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
func (in Intent) sourcesToResnapshot(p *plan.Plan, last *pb.Manifest) ([]string, error) {
	asked := slices.DeleteFunc(slices.Clone(in.Resnapshot), func(name string) bool {
		m, _ := mirrorOf(p, name) // its plan has taken care of that
		return m != "" || (p.Node(name) == nil && checkpoint.SourceOf(last, name) != nil)
	})
	asked = withTwins(p, last, asked)
	var names, tables []string
	for _, n := range p.Nodes {
		if n.Source == nil || n.IsMirrored() {
			continue
		}
		if n.IsMirrorCatalog() || capturesTable(n, last) {
			if !slices.Contains(tables, n.QualifiedName()) {
				tables = append(tables, n.QualifiedName())
			}
			names = append(names, n.Name)
		}
	}
	for _, name := range asked {
		if !slices.Contains(names, name) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("--resnapshot %s: the job has no source of this name that "+
				"captures a database table; it has %s", p.QualifiedNameOf(name), cmp.Or(strings.Join(tables, ", "), "none")))
		}
	}
	if in.StartOver {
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
			if n.Source == nil || p.Node(name) != nil || n.TableName() != name {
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
			return original != nil && original.IsTwinOf(n)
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
func (in Intent) partitionMismatch(old *pb.Manifest) []string {
	if in.Cluster {
		return nil // the job may have been rescaled since the flag was set
	}
	for _, st := range old.Stages {
		if n := checkpoint.CountOf(st); in.Partitions != 0 && in.Partitions != n {
			return []string{fmt.Sprintf("--partitions is %d, but the job has %d", in.Partitions, n)}
		}
	}
	return nil
}

// mirrorOf splits an argument of --resnapshot into a mirror name and a table name, which may be
// empty. It returns no mirror for the name of any other source.
func mirrorOf(p *plan.Plan, name string) (mirror, table string) {
	for _, n := range catalogsOf(p) {
		if rest, ok := strings.CutPrefix(name+".", n.Name+"."); ok {
			return n.Name, strings.TrimSuffix(rest, ".")
		}
	}
	return "", ""
}
