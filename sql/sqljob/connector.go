package sqljob

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/declared"
	"github.com/sabot-stream/sabot/sql/parser"
)

// reference tells a worker which connector a node of the stored plan has, so that it need not bind any query.
// It holds no options, which may be secret: the worker takes them from its own script.
type reference struct {
	Table string `json:",omitzero"` // a table of the script
	File  string `json:",omitzero"` // the hash of a URL that a query names
	Job   string `json:",omitzero"` // and View: a view of another job
	View  string `json:",omitzero"`
	Rows  []byte `json:",omitzero"` // of a constant, as package pack encodes them
}

// refer records the connector of a node.
func (c *compiler) refer(node string, r reference) {
	encoded, _ := json.Marshal(r) // it consists of strings
	c.Decisions[connectorKey+node] = string(encoded)
	if r.Rows == nil {
		table := c.tableRelation(r)
		table.Nodes = append(table.Nodes, node)
	}
}

// connectConstant returns a table whose rows are stored with the plan.
func (c *compiler) connectConstant(t *algebra.Table) (*algebra.Table, error) {
	var batches []*batch.Batch
	for _, rows := range t.Constant.Batches {
		batches = append(batches, batch.FromRecord(rows))
	}
	encoded, err := pack.Encode(nil, t.Constant.Schema, batches)
	if err != nil {
		return nil, fmt.Errorf("encode the rows of VALUES: %w", err)
	}
	connected := *t
	connected.Source = func(name string, job *sabot.Job) *sabot.Stream {
		c.refer(name, reference{Rows: encoded})
		return t.Source(name, job)
	}
	return &connected, nil
}

// connector implements sabot.ConnectFunc.
func (s *Script) connector(stored *plan.Plan, n *plan.Node) (any, error) {
	var r reference
	if err := json.Unmarshal([]byte(stored.Decisions[connectorKey+n.Name]), &r); err != nil {
		return nil, fmt.Errorf("decode its stored connector: %w", err)
	}
	if r.Rows != nil {
		batches, err := pack.Decode(r.Rows)
		if err != nil {
			return nil, fmt.Errorf("decode its stored rows: %w", err)
		}
		return algebra.Records{Schema: batches[0].Schema(), Batches: batches, ID: n.Source.Identity}, nil
	}
	t, err := s.tableOf(r)
	if t == nil || err != nil {
		return nil, err
	}
	source, err := s.sourceOf(t, r)
	switch {
	case err != nil:
		return nil, err
	case n.Lookup != nil:
		return sabot.TableOf(source.Input), nil
	}
	return source.Input, nil
}

// tableOf returns the declaration to which a reference leads, or nil if the script has none.
func (s *Script) tableOf(r reference) (*declared.Table, error) {
	switch {
	case r.View != "":
		return declared.JobView("", parser.Span{}, r.Job, r.View)
	case r.File != "":
		if i := slices.IndexFunc(s.files, func(url string) bool { return algebra.Hash(url) == r.File }); i >= 0 {
			return declared.File("", parser.Span{}, s.files[i], nil)
		}
	default:
		if i := slices.IndexFunc(s.relations, func(other *relation) bool { return other.name == r.Table }); i >= 0 {
			return s.relations[i].table, nil
		}
	}
	return nil, nil
}

// noteFiles records the files that a statement may read.
func (s *Script) noteFiles(statement parser.Statement) {
	for _, file := range binder.FileNames(statement) {
		s.files = append(s.files, file.URL)
	}
}
