package startup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// functionsOf returns the first node that calls each external function.
func functionsOf(p *plan.Plan) (callers []*plan.Node) {
	seen := map[*udf.External]bool{nil: true}
	for _, n := range p.Nodes {
		if f, _ := n.Impl.(*udf.External); !seen[f] {
			seen[f], callers = true, append(callers, n)
		}
	}
	return callers
}

// checkFunctions finds a missing interpreter or a syntax error before the first row does. It returns
// the plan with its Modules.
func checkFunctions(ctx context.Context, p *plan.Plan) (_ *plan.Plan, errs []error) {
	modules := map[string]map[string]string{}
	for _, n := range functionsOf(p) {
		f := n.Impl.(*udf.External)
		defer f.Hold().Close() // all checks share an interpreter
		err := f.Check(ctx)
		if err == nil && f.Modules != nil {
			modules[f.ID], err = f.Modules(ctx)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("function %q (%s): %w", f.Name, n.At, err))
		}
	}
	maps.DeleteFunc(modules, func(_ string, digests map[string]string) bool { return len(digests) == 0 })
	if len(modules) > 0 {
		p = new(*p)
		p.Modules = modules
	}
	return p, errs
}

// noticeChangedModules warns about each function whose results the job keeps although its code has
// changed. A finished job stores no new digests, so it warns at every start.
func (a *analysis) noticeChangedModules() {
	if !hasProgress(a.resumed) {
		return
	}
	for _, n := range functionsOf(a.Plan) {
		f := n.Impl.(*udf.External)
		was, now := a.stored.Modules[f.ID], a.Plan.Modules[f.ID]
		for _, module := range slices.Sorted(maps.Keys(was)) {
			if digest, isImported := now[module]; isImported && digest != was[module] {
				a.notice("Warning: the module %q has changed, but the version of the function %q has not, so the "+
					"earlier results stay and only new rows get the new code. To compute the views again, "+
					"give the function another version, as in WITH (version = '2').", module, f.Name)
				break
			}
		}
	}
}
