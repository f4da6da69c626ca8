package planner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The source of a captured table emits upserts, but operators expect retractions. So the builder normalizes it:
//
//	source -> key-by(table key) -> normalize -> the job's operators
//
// A later pass removes these steps if nothing needs them; see plaincopy.go.

func isCaptured(n *plan.Node) bool {
	return n.Source != nil && connectors.OfSource(n.Impl).IsChangelog()
}

// NeedsEveryChange reports whether a result depends on more than the current rows of a captured table:
// on its history, a log of its changes, or rows that cannot be retracted. It takes the table's source
// and the nodes downstream.
func NeedsEveryChange(nodes []*plan.Node) bool {
	return slices.ContainsFunc(nodes, func(n *plan.Node) bool {
		if n.Changes == nil {
			return n.History != nil || n.Kind == plan.KindInserts
		}
		restoresChangelog := func(x *plan.Node) bool { return x.Recall != nil && x.Recall.Change == n.Changes.Op }
		return n.Changes.Key == nil && !slices.ContainsFunc(nodes, restoresChangelog)
	})
}

// addSource adds a source, and normalizes it if it is a captured table.
func (b *Builder) addSource(n *plan.Node) (*typedNode, error) {
	if err := b.describeSource(n); err != nil {
		return nil, err
	}
	if !isCaptured(n) || n.IsMirrored() { // a mirror has made it a plain copy
		return b.resolveAndBind(n, nil)
	}
	key, ok := connectors.ChangeKey(b.schemas[n.Name])
	if !ok {
		return nil, sourceMistake(n, errors.New("the key of its table is unknown"))
	}
	capabilities := connectors.OfSource(n.Impl)
	capture := &plan.CaptureSpec{Key: key, Normalized: true, Events: capabilities.Changes}
	normalize := plan.NormalizeSpec{Source: n.Name, Duplicates: len(key) == 0, Versioned: capture.Events}
	if !capture.Events {
		capture.ChangesOnly = capabilities.Capture.ChangesOnly
		normalize.ChecksKey = capabilities.Capture.UnenforcedKey && len(key) > 0
	}
	if capture.ChangesOnly && n.Source.History != "" {
		return nil, sourceMistake(n, errChangesOnly)
	}
	n.Source = new(*n.Source)
	n.Source.Capture = capture
	rows, err := b.resolveAndBind(n, nil)
	if err != nil {
		return nil, err
	}
	if len(key) == 0 {
		key = []string{connectors.OpColumn} // until keyByWholeRows knows the columns in use
	}
	if rows, err = b.addStep(n, ".key", plan.KeyBySpec{Columns: key}, rows); err != nil {
		return nil, err
	}
	var apply plan.Spec = normalize
	if normalize.As = n.Source.History; normalize.As != "" {
		apply = plan.HistorySpec(normalize)
	}
	if rows, err = b.addStep(n, ".rows", apply, rows); err != nil {
		return nil, err
	}
	rows.generated = false // its state is stored under this name
	return rows, nil
}

// describeSource records the columns of a source. A captured table also has the columns of package
// changecodec.
func (b *Builder) describeSource(n *plan.Node) error {
	schema, err := b.describe(n)
	if err != nil {
		return err
	}
	if isCaptured(n) {
		if n.Source.History != "" {
			schema = changecodec.AddTime(schema)
		}
		if n.IsMirrored() {
			schema = changecodec.AddMarks(schema, connectors.MirrorChanges(n.Mirror.Changes))
		}
		isPlainCopy := n.Source.Capture != nil && !n.Source.Capture.Normalized
		layout := changecodec.Layout{Gaps: !isPlainCopy, Versions: connectors.OfSource(n.Impl).Changes}
		if schema, err = changecodec.AddColumns(schema, layout); err != nil {
			return sourceMistake(n, err)
		}
	}
	b.schemas[n.Name] = schema
	return nil
}

func sourceMistake(n *plan.Node, err error) error {
	subject := fmt.Sprintf("source %q", n.QualifiedName())
	return base.WithKind(base.Invalid, &NodeError{At: n.At, Subject: subject, Reason: err.Error()})
}

// normalizes reports whether n is one of the steps that addSource has put after a source of p.
func normalizes(p *plan.Plan, n *plan.Node) bool {
	if n.Kind != plan.KindKeyBy {
		return n.Normalization() != nil
	}
	source := p.Nodes[n.Inputs[0]].Source
	return source != nil && source.Capture != nil && source.Capture.Normalized
}

// convertChanges returns the input of a sink in a form that the sink accepts, if there is one.
func (b *Builder) convertChanges(sink *plan.Node, rows *typedNode) (_ *typedNode, err error) {
	key := connectors.OfSink(sink.Impl).Key
	switch {
	case sink.Publishes() && len(key) > 0 && rows.Out.Changelog:
		if rows, err = b.addStep(sink, ".key", plan.KeyBySpec{Columns: slices.Clone(key)}, rows); err != nil {
			return nil, err
		}
		return b.addStep(sink, ".upserts", plan.ChangesSpec{Op: connectors.OpColumn, Key: rows.Spec.Key}, rows)
	case rows.passesRetractions: // the table may well have only inserts
		return b.addStep(sink, ".inserts", plan.InsertsSpec{}, rows)
	}
	return rows, nil
}

// keyByWholeRows keys each captured table that has no key by the columns that the job reads. If the
// job only counts rows, it adds the table's first column to them.
func keyByWholeRows(p *plan.Plan, all, projected map[string]*arrow.Schema) {
	for _, n := range p.Nodes {
		if n.Normalize == nil || !n.Normalize.Duplicates {
			continue
		}
		source, keyBy := n.Normalize.Source, p.Nodes[n.Inputs[0]]
		fields := projected[source].Fields()
		if changecodec.WithoutColumns(projected[source]).NumFields() == 0 {
			projected[source] = arrow.NewSchema(append([]arrow.Field{all[source].Field(0)}, fields...), nil)
		}
		keyBy.Key = nil
		for _, f := range changecodec.WithoutColumns(projected[source]).Fields() {
			keyBy.Key, keyBy.ExactKey = append(keyBy.Key, f.Name), keyBy.ExactKey || types.HasSpellings(f.Type)
		}
	}
}
