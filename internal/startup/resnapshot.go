package startup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// resolveResnapshots adds the sources through which queries read the mirrors and mirrored tables among names.
// It returns an error if a name has a mirror as its prefix, but means none of its tables.
func resolveResnapshots(names []string, outline *plan.Plan, last *pb.Manifest) ([]string, error) {
	if len(names) == 0 || last == nil || len(catalogsOf(outline)) == 0 {
		return names, nil
	}
	was, err := checkpoint.PlanOf(last)
	if err != nil {
		return nil, err
	}
	all := slices.Clone(names)
	for i, name := range names {
		if name, err = withMirrorName(was, name); err != nil {
			return nil, err
		}
		all[i] = name
		m, table := mirrorOf(outline, name)
		if m == "" {
			continue
		}
		var t plan.MirrorTable
		if table != "" {
			if t, err = mirror.FindDotted(was.MirrorOf(m), table); err != nil {
				return nil, base.WithKind(base.Invalid, fmt.Errorf("--resnapshot %s: %w", name, err))
			}
		}
		for _, n := range was.Nodes {
			isQuery := n.Mirror != nil && n.Mirror.Name == m && n.Mirror.Role == plan.MirrorQuery
			if isQuery && (table == "" || (n.Mirror.Schema == t.Schema && n.Mirror.Table == t.Table)) {
				all = append(all, n.Name)
			}
		}
	}
	return all, nil
}

// withMirrorName returns an argument of --resnapshot with the name of a mirror as its prefix, if it names a table
// as the mirror's database does. It fails if several tables have that name, and returns any other argument as it is.
func withMirrorName(p *plan.Plan, name string) (string, error) {
	for _, n := range p.Nodes {
		if n.Source != nil && (n.Name == name || n.TableName() == name) {
			return name, nil
		}
	}
	for _, s := range p.Script {
		if s.Declares == name { // The plan lacks its source if only failed results read it.
			return name, nil
		}
	}
	unquoted := strings.ReplaceAll(name, `"`, "")
	var found []string
	for _, m := range p.Mirrors {
		for _, t := range slices.Concat(m.Views, m.Tables) {
			full := m.Name + "." + t.Name()
			if !t.Dropped && (t.Table == unquoted || t.Name() == unquoted) && !slices.Contains(found, full) {
				found = append(found, full)
			}
		}
	}
	// As in a statement, sales.orders means the schema sales, even if a mirror has that name too.
	hasSchema := len(found) > 0 && strings.Count(name, ".") == 1
	if m, table := mirrorOf(p, name); m != "" && !hasSchema {
		if _, err := mirror.FindDotted(p.MirrorOf(m), table); err == nil { // The table's name may contain quotes.
			return name, nil
		}
		return unquoted, nil
	}
	switch len(found) {
	case 0:
		return name, nil
	case 1:
		return found[0], nil
	}
	return "", base.WithKind(base.Invalid, fmt.Errorf("--resnapshot %s: several tables have this name: write --resnapshot %s",
		name, strings.Join(found, " or --resnapshot ")))
}
