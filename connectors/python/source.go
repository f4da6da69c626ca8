package python

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/operators/python"
)

// source reads the rows that a handler yields.
type source struct {
	handler
	columns                  *arrow.Schema // nil if the table declares none
	key                      []string
	pollEvery, discoverEvery time.Duration
	// methods returns the result of findMethods, which runs once for a table.
	methods func() ([]string, error)
}

// onlySplit is the split of a handler without the method splits.
const onlySplit connectors.SplitID = "all"

func (s source) newChild() *child {
	d := definition{Requires: "read", HasKey: len(s.key) > 0}
	if s.columns != nil {
		d.Columns = python.ShapeOf(arrow.StructOf(s.columns.Fields()...), python.Conversions{})
	}
	return s.childFor(d)
}

// findMethods imports the class, and returns the optional methods that it has.
func (s source) findMethods() ([]string, error) {
	c := s.newChild()
	defer c.Close()
	r, err := c.call(context.Background(), request{Call: "methods"}) // Capabilities has no context
	if err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	return r.Methods, nil
}

// has reports whether the class has an optional method.
func (s source) has(method string) bool {
	methods, _ := s.methods() // Describe and Open report the error
	return slices.Contains(methods, method)
}

// Capabilities implements connectors.Source. They depend on the methods of the class, so the first
// call imports it.
func (s source) Capabilities() connectors.SourceCapabilities {
	c := connectors.SourceCapabilities{
		Location: s.location(),
		Columns:  connectors.DeclaredColumns,
		Changes:  len(s.key) > 0,
		Backlog:  connectors.OpenEndedBacklog,
		// A second reader of a queue would take messages away from the first.
		Transient: s.has("committed"),
		Prunes:    true,
	}
	if s.has("splits") {
		c.DiscoverEvery = s.discoverEvery
	}
	return c
}

// Guarantee returns the condition for exactly-once processing, which a plan shows.
func (s source) Guarantee() string {
	if s.has("committed") {
		return fmt.Sprintf("exactly once only if %s.read resumes from its position, or id_column recognizes "+
			"the rows that it repeats", s.class.Name)
	}
	return fmt.Sprintf("exactly once only if %s.read resumes from its position", s.class.Name)
}

// Describe implements connectors.Source.
func (s source) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	schema, err := s.schema()
	if err != nil {
		return nil, nil, base.WithKind(base.Invalid, err)
	}
	if _, err := s.methods(); err != nil {
		return nil, nil, err
	}
	if req.ColumnsOnly {
		return schema, nil, nil
	}
	switch {
	case dryrun.Checking(ctx):
		dryrun.Note(ctx, "%s", s.Guarantee())
	case req.Known == nil: // the first start tests the handler
	case s.has("splits"): // Discover finds any new ones
		return schema, req.Known.Splits, nil
	default:
		return schema, []connectors.Split{{ID: onlySplit}}, nil
	}
	c := s.newChild()
	defer c.Close()
	splits, err := listSplits(ctx, c)
	if err != nil && !connectors.IsTransient(err) && ctx.Err() == nil {
		err = base.WithKind(base.Invalid, err)
	}
	return schema, splits, err
}

func (s source) schema() (*arrow.Schema, error) {
	if s.columns == nil {
		return nil, errors.New("a Python handler does not name the types of its columns: declare the table's columns")
	}
	schema := batch.NormalizeSchema(s.columns)
	if len(s.key) == 0 {
		return schema, nil
	}
	for _, name := range s.key {
		if !schema.HasField(name) {
			return nil, fmt.Errorf("its key %q is not among the columns that the handler yields", name)
		}
	}
	return connectors.ChangeSchema(schema.Fields(), s.key), nil
}

// listSplits also creates an instance of a class without the method splits, which tests its arguments.
func listSplits(ctx context.Context, c *child) (splits []connectors.Split, err error) {
	r, err := c.call(ctx, request{Call: "splits"})
	if err == nil && r.Splits == nil {
		return []connectors.Split{{ID: onlySplit}}, nil
	}
	for _, id := range r.Splits {
		splits = append(splits, connectors.Split{ID: id})
	}
	return splits, err
}

// Discover implements connectors.Discoverer.
func (s source) Discover(ctx context.Context, req connectors.DiscoverRequest) (connectors.Discovery, error) {
	c := s.newChild()
	defer c.Close()
	if req.SharedClient != nil { // each sync lists the splits, and should not wait for the imports
		shared, err := req.SharedClient("splits", func() (io.Closer, error) { return s.newChild(), nil })
		if err != nil {
			return connectors.Discovery{}, err
		}
		c = shared.(*child)
	}
	splits, err := listSplits(ctx, c)
	return connectors.Discovery{Splits: splits}, err
}

// Open implements connectors.Source.
func (s source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if _, err := s.methods(); err != nil {
		return nil, err
	}
	if !s.has("splits") && req.Split.ID != onlySplit {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("%s no longer has the method splits: restore it, or "+
			"change the table's version to start over", s.class.Name))
	}
	d, err := s.newDecoder(ctx, req)
	if err != nil {
		return nil, err
	}
	c := s.newChild()
	c.threads = python.NewThreads(c.definition)
	if req.SharedClient != nil {
		shared, err := req.SharedClient("threads", func() (io.Closer, error) { return sharedThreads{c.threads}, nil })
		if err != nil {
			return nil, err
		}
		c.threads = shared.(sharedThreads).Threads
	}
	return startReader(ctx, s, req, c, d), nil
}

// sharedThreads has the interpreters of a source's splits.
type sharedThreads struct{ *python.Threads }

// Close implements io.Closer. The interpreters have ended with the last reader.
func (sharedThreads) Close() error { return nil }
