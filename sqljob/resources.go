package sqljob

import "github.com/sabot-stream/sabot/connectors"

// Resources implements connectors.Provisioner, so that a removal can find the job's slots without a
// stored plan. Only a compilation shows which tables a statement reads, so it covers all of them.
func (p part) Resources(env connectors.Env) (all []connectors.Resource) {
	for _, r := range p.script.relations {
		if r.table == nil || r.isDestination() {
			continue
		}
		source, err := r.table.Source()
		if err != nil {
			continue // No job can have read it with these options.
		}
		if input, ok := source.Input.(connectors.Provisioner); ok {
			all = append(all, input.Resources(env)...)
		}
	}
	return all
}
