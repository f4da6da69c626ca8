package ownership

import (
	"context"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Need is a resource that a plan uses.
type Need struct {
	connectors.Resource
	Sources []*plan.Node // that use it
	// Idle means that all of them are mirrors that read no table, and can create the resource again. It must
	// not exist meanwhile: nothing would advance a replication slot.
	Idle bool
}

// Needs returns the distinct resources of a plan whose nodes have their connectors.
func Needs(p *plan.Plan, env connectors.Env) (needs []Need) {
	type key struct{ kind, name, system, server string }
	index := map[key]int{}
	for _, n := range p.Nodes {
		source, ok := n.Impl.(connectors.Provisioner)
		if !ok || (n.Mirror != nil && !n.IsMirrorCatalog()) { // the catalog speaks for all tables of a mirror
			continue
		}
		for _, r := range source.Resources(env) {
			k := key{r.Kind, r.Name, r.System, r.Server}
			i, isKnown := index[k]
			if !isKnown {
				i, index[k] = len(needs), len(needs)
				needs = append(needs, Need{Resource: r, Idle: true})
			}
			needs[i].Sources = append(needs[i].Sources, n)
			needs[i].Idle = needs[i].Idle && isIdleMirror(p, n) && r.Expendable
		}
	}
	return needs
}

// isIdleMirror reports whether a node is a mirror that reads no table.
func isIdleMirror(p *plan.Plan, n *plan.Node) bool {
	if !n.IsMirrorCatalog() {
		return false
	}
	for _, other := range p.Nodes {
		if other != n && other.Source != nil && other.Mirror != nil && other.Mirror.Name == n.Mirror.Name {
			return false
		}
	}
	return true
}

// Record returns the form in which the manifest stores the resource.
func (n Need) Record() *pb.Resource {
	return &pb.Resource{Kind: n.Kind, Name: n.Name, System: n.System, Server: digest(n.Server), Access: n.Access,
		Removal: n.Removal, Borrowed: n.Borrowed}
}

// Recorded returns a stored resource as the argument of a connectors.ResourceAdmin.
func Recorded(r *pb.Resource) connectors.Resource {
	return connectors.Resource{Kind: r.Kind, Name: r.Name, System: r.System, Access: r.Access}
}

func (n Need) hasNameOf(r *pb.Resource) bool {
	return n.Kind == r.Kind && n.Name == r.Name && n.System == r.System
}

func (n Need) isRecordedAs(r *pb.Resource) bool {
	return n.hasNameOf(r) && r.Server == digest(n.Server)
}

// IsAmong reports whether one of the records stands for the resource.
func (n Need) IsAmong(recorded []*pb.Resource) bool {
	return slices.ContainsFunc(recorded, n.isRecordedAs)
}

// Changes is the difference between the recorded resources and those of the next plan.
type Changes struct {
	Added  []Need
	Moved  []Move
	Unused []*pb.Resource // without borrowed ones
}

// Move is a resource that the job has used at one address, and now needs at another. The addresses
// may be two names of one server.
type Move struct {
	From *pb.Resource
	To   Need
}

// Compare matches the resources of the next plan with the recorded ones.
func Compare(recorded []*pb.Resource, needs []Need) (c Changes) {
	rest := slices.Clone(recorded)
	take := func(matches func(*pb.Resource) bool) *pb.Resource {
		i := slices.IndexFunc(rest, matches)
		if i < 0 {
			return nil
		}
		r := rest[i]
		rest = slices.Delete(rest, i, i+1)
		return r
	}
	var arrived []Need // the last start did not use them at this address
	for _, n := range needs {
		if r := take(n.isRecordedAs); r == nil || r.Unused {
			arrived = append(arrived, n)
		}
	}
	for _, n := range arrived {
		from := take(func(r *pb.Resource) bool { return n.hasNameOf(r) && !r.Unused })
		switch {
		case from != nil:
			c.Moved = append(c.Moved, Move{From: from, To: n})
		case slices.ContainsFunc(recorded, func(r *pb.Resource) bool { return n.hasNameOf(r) && r.Unused }):
			// An edit has restored a source whose resource the job could not remove, so it is still
			// the job's.
		default:
			c.Added = append(c.Added, n)
		}
	}
	c.Unused = slices.DeleteFunc(rest, (*pb.Resource).GetBorrowed)
	return c
}

// Locator is a connectors.ResourceAdmin for resources that burden a server until they are removed
// there.
type Locator interface {
	// IsLeftBehind is asked at the new address of a resource. It reports whether another server may
	// still have the resource with which the job has reached its positions. These are as for
	// Advancer.
	IsLeftBehind(context.Context, connectors.Resource, []connectors.Position) (bool, error)
}

// LeavesBehind reports whether the former server may keep the resource. The manifest is the last
// one from before the move.
func (m Move) LeavesBehind(ctx context.Context, last *pb.Manifest) (bool, error) {
	locator, ok := m.To.Admin.(Locator)
	if !ok || m.From.Borrowed {
		return false, nil
	}
	return locator.IsLeftBehind(ctx, Recorded(m.From), positionsOf(last))
}

// MayBeInUse reports whether a plan needs a resource of the same name as an unused one. Their servers
// have different addresses, but these may be two names of one machine.
func MayBeInUse(unused *pb.Resource, needs []Need) bool {
	return slices.ContainsFunc(needs, func(n Need) bool { return n.hasNameOf(unused) })
}

// Advancer is a connectors.ResourceAdmin for resources that remember how far they have been read.
type Advancer interface {
	// IsAhead reports whether a resource has been read beyond the positions of a job. These include the
	// positions of other sources and connectors. It returns false if none of them concerns the resource.
	IsAhead(context.Context, connectors.Resource, []connectors.Position) (bool, error)
}

// Lister is a connectors.ResourceAdmin that can find resources of which no bucket has a record.
type Lister interface {
	// List returns the names of all resources of a kind, and for each whether it is being read.
	List(ctx context.Context, kind string) (map[string]bool, error)
}

// ExistsUnread reports whether the resource is known to exist without a reader.
func (n Need) ExistsUnread(ctx context.Context) bool {
	lister, ok := n.Admin.(Lister)
	if !ok {
		return false
	}
	all, err := lister.List(ctx, n.Kind)
	isRead, exists := all[n.Name]
	return err == nil && exists && !isRead // A resumed job may start during an outage.
}

// WasClaimed reports whether another job has taken over a resource of a manifest, so that it must stay. No
// other job has a name that is derived from this instance.
func WasClaimed(ctx context.Context, admin connectors.ResourceAdmin, r *pb.Resource, m *pb.Manifest) (bool, error) {
	advancer, ok := admin.(Advancer)
	if !ok || strings.Contains(r.Name, m.GetInstance().GetId()) {
		return false, nil
	}
	return advancer.IsAhead(ctx, Recorded(r), positionsOf(m))
}

func positionsOf(m *pb.Manifest) (positions []connectors.Position) {
	for _, source := range m.GetSources() {
		for _, split := range source.Splits {
			positions = append(positions, connectors.Position(split.Position))
		}
	}
	return positions
}

// AdminOf returns a way to reach a recorded resource, or nil. It prefers the credentials of a source that
// the job still has.
func AdminOf(r *pb.Resource, needs []Need, reconnectors []connectors.Reconnector) connectors.ResourceAdmin {
	for _, n := range needs {
		if n.System == r.System && digest(n.Server) == r.Server {
			return n.Admin
		}
	}
	for _, reconnect := range reconnectors {
		// A variable may have been pointed at another server, which has a resource of the same name.
		if admin, server := reconnect(Recorded(r)); admin != nil && digest(server) == r.Server {
			return admin
		}
	}
	return nil
}
