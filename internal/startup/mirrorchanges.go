package startup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// ErrRelisted is the connectors.ErrReplan of a mirror that would continue to copy the same tables.
var ErrRelisted = fmt.Errorf("the catalog of a database has changed: %w", connectors.ErrReplan)

// CheckMirror lists the tables of a mirror of the running plan p. It returns connectors.ErrReplan if a start from
// manifest would plan them differently.
func CheckMirror(ctx context.Context, env *Env, intent Intent, p *plan.Plan, manifest *pb.Manifest, name string) error {
	planner, m := newMirrorPlanner(env, intent, manifest, p), p.Node(name).Impl.(*mirror.Mirror)
	listed, err := planner.list(ctx, m)
	if err != nil {
		return err
	}
	tables, err := planner.decide(ctx, m, listed)
	if err != nil {
		return err
	}
	was := p.MirrorOf(name)
	current := mirror.Describe(name, tables).Tables
	if !slices.EqualFunc(copiedTables(current), copiedTables(was.Tables), isSameTable) {
		return connectors.ErrReplan
	}
	hasSameOwner := func(now, was plan.MirrorTable) bool { return now.Owner == was.Owner || !p.TakesRequests() }
	if !slices.EqualFunc(current, was.Tables, isSameTable) || !slices.EqualFunc(current, was.Tables, hasSameOwner) {
		return ErrRelisted
	}
	now, err := planner.describe(ctx, m, tables)
	if err != nil {
		return err
	}
	differs := plan.Hash(now.Defaults, listedDefinitions(now)) != plan.Hash(was.Defaults, listedDefinitions(was))
	if differs || !maps.Equal(now.Exclusions, was.Exclusions) {
		return ErrRelisted
	}
	views, err := planner.decideViews(ctx, m, now)
	if err == nil && !slices.EqualFunc(mirror.Describe(name, views).Views, was.Views, isSameTable) {
		return connectors.ErrReplan
	}
	// A listing keeps the earlier text of a definition that it cannot read. A round must not take that for current.
	isCurrent := CurrencyCheck(p, name)
	if err == nil && planner.listers[name].isPartial && isCurrent != nil && !isCurrent(ctx) {
		return base.WithKind(base.Retry, errors.New("a definition has changed, and cannot be read while its tables are locked"))
	}
	return err
}

// isSameTable compares two listings of a table. The text of a problem may differ at each attempt, for
// example by the id of a request.
func isSameTable(now, was plan.MirrorTable) bool {
	if now.Source != was.Source || now.Dropped != was.Dropped || now.Active() != was.Active() {
		return false
	}
	if now.IsOnDemand() && now.Definition != was.Definition { // the plan lists the columns even of an unusable table
		return false
	}
	if now.IsView && (now.Definition != was.Definition || now.Unbound != was.Unbound) {
		return false
	}
	isSameCopy := !now.Active() || (now.Definition == was.Definition && now.Copies == was.Copies)
	return isSameCopy && reflect.DeepEqual(now.Excluded, was.Excluded)
}

// CurrencyCheck returns a function that reports whether the plan.Uses of p in a mirror are certainly
// unchanged. It is far cheaper than CheckMirror. The result is nil if no statement has any.
func CurrencyCheck(p *plan.Plan, name string) func(context.Context) bool {
	definer, ok := p.Node(name).Impl.(*mirror.Mirror).From.(connectors.Definer)
	used := usesOf(p, name)
	if !ok || len(used.definitions)+len(used.columns) == 0 {
		return nil
	}
	return func(ctx context.Context) bool {
		isCurrent, err := definer.IsCurrent(ctx, used.definitions, used.columns)
		return isCurrent && err == nil // CheckMirror reports a lasting error.
	}
}

// HasSameDefaults reports whether the settings and the search path of a mirror's database are certainly as p
// has them. Unlike CheckMirror, it costs only a connection, whatever the size of the catalog.
func HasSameDefaults(ctx context.Context, env *Env, p *plan.Plan, name string) bool {
	m, was := p.Node(name).Impl.(*mirror.Mirror), p.MirrorOf(name)
	db, ok := m.From.(connectors.Configurable)
	if !ok || !usesDefinitions(env.Job.Outline, m) {
		return true
	}
	now, path, err := db.Settings(ctx)
	return err == nil && slices.Equal(path, was.SearchPath) && plan.Hash(now) == plan.Hash(was.Settings)
}

// uses holds the listed objects to which the plan.Uses of all queries refer in one mirror.
type uses struct {
	definitions []connectors.Definition
	columns     map[connectors.TableName][]string
}

func usesOf(p *plan.Plan, name string) uses {
	m := p.MirrorOf(name)
	isUsed := map[string]bool{}
	columns := map[connectors.TableName][]string{}
	for _, q := range p.Queries {
		for _, id := range q.Uses.Definitions {
			isUsed[id] = true
		}
		for _, target := range q.Uses.OpenTables {
			t, isListed := m.Table(target.Schema, target.Name)
			if !isListed || target.Mirror != name {
				continue
			}
			known := slices.Clone(t.Columns)
			for _, c := range t.Excluded {
				known = append(known, c.Name)
			}
			columns[connectors.TableName{Schema: t.Schema, Table: t.Table}] = known
		}
	}
	used := uses{columns: columns}
	for _, d := range m.Definitions {
		if isUsed[d.ID] {
			used.definitions = append(used.definitions, d.Definition)
		}
	}
	return used
}

func copiedTables(all []plan.MirrorTable) []plan.MirrorTable {
	return slices.DeleteFunc(slices.Clone(all), func(t plan.MirrorTable) bool { return t.IsOnDemand() || !t.Active() })
}
