package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// scalarSelect is a query that one operator of a YAML job can express.
type scalarSelect struct {
	table   string // empty: there is no FROM
	columns []string
	filter  string // may be empty
}

// parseScalarSelect accepts a select list and a filter over at most one table. It cannot tell scalar
// functions from others.
func parseScalarSelect(query string) (s scalarSelect, ok bool) {
	statements, err := parser.ParseScript(query)
	if err != nil {
		return s, false
	}
	q, ok := statements[0].(*parser.Query)
	if !ok || q.With != nil {
		return s, false
	}
	if q.OrderBy != nil || q.Limit != nil || q.Offset != nil {
		return s, false
	}
	body, ok := q.Body.(*parser.Select)
	if !ok || len(body.From) > 1 || len(body.Items) == 0 {
		return s, false
	}
	isDistinct := body.Distinct || body.DistinctOn != nil
	if isDistinct || body.GroupBy != nil || body.Having != nil {
		return s, false
	}
	if len(body.From) == 1 {
		table, ok := body.From[0].(*parser.TableRef)
		if !ok || table.Alias.Name.Name != "" {
			return s, false
		}
		s.table = table.In(query)
	}
	for _, item := range body.Items {
		s.columns = append(s.columns, item.Expr.Pos().In(query))
	}
	if body.Where != nil {
		s.filter = body.Where.Pos().In(query)
	}
	return s, !needsScope(body, s.table)
}

// needsScope reports whether a SELECT has a subquery or a star, or mentions its table by name.
func needsScope(body *parser.Select, table string) (found bool) {
	_ = parser.Walk(body, func(node parser.Statement, _ int) error { // the visitor never fails
		switch n := node.(type) {
		case *parser.Subquery, *parser.Star:
			found = true
		case *parser.Name:
			found = found || n.Parts[0].Name == table || len(n.Parts) > 2
		}
		return nil
	})
	return found
}

// jobFile returns the text of a job whose source and sink are placeholders.
func (s scalarSelect) jobFile() []byte {
	quoted := func(expression string) []byte {
		text, _ := json.Marshal(expression) // a string can always be encoded, and JSON is YAML
		return text
	}
	text := []byte("job: test\nsources:\n  input: {file: {url: input.parquet}}\noperators:\n  result:\n    from: input\n")
	if s.filter != "" {
		text = fmt.Appendf(text, "    filter: %s\n", quoted(s.filter))
	}
	text = append(text, "    select:\n"...)
	for i, c := range s.columns {
		text = fmt.Appendf(text, "      column%d: %s\n", i, quoted(c))
	}
	return append(text, "sinks:\n  output: {from: result, stdout: {}}\n"...)
}

// runAsJob runs a query as a YAML job, if it has only scalar expressions over one table.
func (p *replayer) runAsJob(query string) (_ outcome, isScalar bool) {
	s, ok := parseScalarSelect(query)
	_, zone, _ := p.session.Settings.Get("timezone") // the setting exists
	if !ok || zone != "UTC" {                        // a YAML job has no session time zone
		return outcome{}, false
	}
	scan := "select true as unit"
	if s.table != "" {
		scan = "select * from " + s.table
	}
	// WHERE allows neither aggregates, nor window functions, nor set-returning functions.
	probe := "describe " + scan + " where true"
	for _, c := range s.columns {
		probe += " and (" + c + ") is null"
	}
	if p.run(probe).failed() {
		return outcome{}, false
	}
	var input backend.Result
	if err := p.session.Run(p.t.Context(), "test", scan, &input); err != nil {
		p.t.Fatal(err)
	}
	var sink answerSink
	sink.err = runJobFile(p.t.Context(), s.jobFile(), &input, &sink)
	return outcomeOf(sink.answer), true
}

// runJobFile runs a job with another source and another sink.
func runJobFile(ctx context.Context, text []byte, input *backend.Result, sink *answerSink) error {
	job, err := yamljob.Parse("job.yaml", text, nil).Plan()
	if err != nil {
		return err
	}
	var fields []arrow.Field
	for _, c := range input.Columns {
		fields = append(fields, arrow.Field{Name: c.Name, Type: c.Type, Nullable: true})
	}
	source := algebra.Records{Schema: arrow.NewSchema(fields, nil)}
	for _, rows := range input.Batches { // their fields have the internal names of the query
		source.Batches = append(source.Batches, array.NewRecordBatch(source.Schema, rows.Columns(), rows.NumRows()))
	}
	job.Node("input").Impl = source
	job.Node("output").Impl = sink
	flow, err := inline.Open(ctx, job.Job, time.Now, func(b *planner.Builder) error { return b.AddPlan(job) })
	if err != nil {
		return err
	}
	// Take the columns from the plan, because the sink may get no rows.
	nodes := flow.Graph.Nodes
	var columns []session.Column
	for _, f := range nodes[len(nodes)-1].In[0].Columns.Fields() {
		columns = append(columns, session.Column{Name: f.Name, Type: f.Type})
	}
	return errors.Join(sink.Begin(columns), flow.Run(ctx), flow.Close())
}

// answerSink is a connectors.ImmediateSink that collects an answer.
type answerSink struct{ answer }

func (*answerSink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s *answerSink) Write(_ context.Context, rows arrow.RecordBatch) error { return s.Rows(rows) }
