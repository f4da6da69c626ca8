package sqljob

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// connectorOf returns the reference by which a worker finds the connector of a constant or a lookup
// table.
func (c *compiler) connectorOf(t *algebra.Table) (plan.Connector, error) {
	if t.Constant == nil {
		return c.sources[t].connector(), nil
	}
	var batches []*batch.Batch
	for _, rows := range t.Constant.Batches {
		batches = append(batches, batch.FromRecord(rows))
	}
	encoded, err := pack.Encode(nil, t.Constant.Schema, batches)
	if err != nil {
		return plan.Connector{}, fmt.Errorf("encode the rows of VALUES: %w", err)
	}
	return plan.Connector{Rows: encoded}, nil
}

// connector returns the connector of a source or a lookup of a stored plan, or nil if the script has none.
func (s *Script) connector(stored *plan.Plan, n *plan.Node) (any, error) {
	r, ok := stored.Connectors[n.Name]
	if !ok {
		return nil, nil
	}
	if r.Rows != nil {
		batches, err := pack.Decode(r.Rows)
		if err != nil {
			return nil, fmt.Errorf("decode its stored rows: %w", err)
		}
		return algebra.Records{Schema: batches[0].Schema(), Batches: batches, ID: n.Source.Identity}, nil
	}
	t, err := s.tableOf(r.TableName)
	if t == nil || err != nil {
		return nil, err
	}
	if r.Inferred != nil && t.NeedsInference() { // the script may have been edited since
		inferred, err := schemacodec.Decode(r.Inferred)
		if err != nil {
			return nil, fmt.Errorf("decode its inferred columns: %w", err)
		}
		t = t.WithInferred(inferred)
	}
	source, err := s.sourceOf(t, r.TableName)
	switch {
	case err != nil:
		return nil, err
	case n.Lookup != nil:
		return source.LookupTable(), nil
	}
	return source.Input, nil
}

// tableOf returns the declaration to which a reference leads, or nil if the script has none.
func (s *Script) tableOf(r plan.TableName) (*declared.Table, error) {
	switch {
	case r.View != "":
		return declared.JobView(s.connectors, "", parser.Span{}, r.Job, r.View)
	case r.File != "":
		if url, ok := s.grants.urlWithHash(r.File); ok {
			return declared.File(s.connectors, "", parser.Span{}, url, nil)
		}
	default:
		if i := slices.IndexFunc(s.relations, func(other *relation) bool { return other.name == r.Table }); i >= 0 {
			return s.relations[i].table, nil
		}
	}
	return nil, nil
}

// sourceOf decodes the source of the table to which a reference leads.
func (s *Script) sourceOf(t *declared.Table, r plan.TableName) (*declared.Source, error) {
	source, err := t.Source()
	if err != nil || s.fakes == nil || t.Fakes != nil || r.Mirrored.Name != "" {
		return source, err
	}
	name := r.Job + "." + r.View
	if url, ok := s.grants.urlWithHash(r.File); ok {
		name = url
	}
	source.Input = s.fakes.Undeclared(name, source.Input)
	return source, nil
}
