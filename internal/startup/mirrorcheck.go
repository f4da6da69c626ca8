package startup

import (
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// maxReportedTables is the number of tables whose problems or notes a check prints for one mirror.
const maxReportedTables = 20

// RehearseMirror plans a mirror as a start from last would, which may be nil. It passes the tables
// that would be set aside to the reporter of ctx. Unless it fails, later plans with env or its
// forks use the same tables instead of listing them again, so env must be a dry run that is not in
// use.
func RehearseMirror(ctx context.Context, env *Env, intent Intent, last *pb.Manifest, catalog *plan.Node) error {
	was, err := mirroredPlan(intent, last)
	if err != nil {
		return err
	}
	noting := env.Fork(func(text string) { dryrun.Note(ctx, "%s", text) })
	defer noting.Close()
	p, m := newMirrorPlanner(noting, intent, last, was), catalog.Impl.(*mirror.Mirror)
	listed, err := p.list(ctx, m)
	if err != nil {
		return err
	}
	tables, err := p.decide(ctx, m, listed)
	if err != nil {
		return err
	}
	warnings, err := m.CheckExcluded(listed, tables)
	if err != nil {
		return err
	}
	switch {
	case m.CopiesViews(): // Only the compiler finds all of their problems, so the caller reports these.
	case m.IsOnDemand():
		reportOffered(ctx, tables)
	default:
		ReportCopies(ctx, mirror.Describe(m.Name, tables))
	}
	for _, text := range warnings {
		dryrun.Note(ctx, "%s", text)
	}

	// The new destinations have been tested. One of the others shows whether the credentials still
	// work.
	if i := slices.IndexFunc(tables, func(t mirror.Table) bool { return t.To != nil && !t.Unclaimed }); i >= 0 {
		if err := p.try(ctx, &tables[i], 0); err != nil {
			dryrun.Problem(ctx, fmt.Errorf("the destination of table %s: %w", tables[i].Name(), err))
		}
	}
	if ctx.Err() != nil { // the caller may have stopped waiting
		return context.Cause(ctx)
	}
	if env.rehearsed == nil {
		env.rehearsed = map[string][]mirror.Table{}
	}
	env.rehearsed[m.Name] = tables
	return nil
}

// ReportCopies passes the tables or views that a mirror would set aside to the reporter of ctx, and counts the
// others.
func ReportCopies(ctx context.Context, m plan.Mirror) {
	var setAside []plan.MirrorTable
	active, kind := 0, "table"
	for _, t := range m.Copied() {
		kind = t.Kind()
		if t.Problem != "" {
			setAside = append(setAside, t)
		} else if t.Active() {
			active++
		}
	}
	for _, t := range setAside[:min(len(setAside), maxReportedTables)] {
		dryrun.Problem(ctx, fmt.Errorf("%s %s would be set aside, unless you exclude it: %s", kind, t.Name(), t.Problem))
	}
	if more := len(setAside) - maxReportedTables; more > 0 {
		dryrun.Problem(ctx, fmt.Errorf("%s would be set aside too", english.Plural(more, "more "+kind, "")))
	}
	dryrun.Note(ctx, "it would mirror %s", english.Plural(active, kind, ""))
	rest := plan.Mirror{Tables: slices.DeleteFunc(m.Copied(), func(t plan.MirrorTable) bool { return t.Problem != "" })}
	for _, text := range abridge(rest.Warnings(), maxReportedTables) {
		dryrun.Note(ctx, "%s", text)
	}
}

// reportOffered is ReportCopies for a mirror without a destination. An unusable table is only a problem
// for a statement that reads it.
func reportOffered(ctx context.Context, tables []mirror.Table) {
	usable, notes := 0, []string(nil)
	for _, t := range tables {
		if t.Problem != "" {
			notes = append(notes, fmt.Sprintf("views cannot read table %s: %s", t.Name(), t.Problem))
		} else if t.Active() {
			usable++
		}
	}
	dryrun.Note(ctx, "views can read %s", english.Plural(usable, "table", ""))
	for _, text := range abridge(notes, maxReportedTables) {
		dryrun.Note(ctx, "%s", text)
	}
}
