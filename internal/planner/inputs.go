package planner

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// inputs holds the columns of the sources and lookup tables that a compilation has asked for.
type inputs struct {
	recorded map[string]*plan.Input
	schemas  map[*plan.Description]*arrow.Schema // the decoded columns of the recorded descriptions
	kept     map[string]bool                     // see KeepInput
	gained   map[string][]arrow.Field            // see WidenSource
}

func newInputs() inputs {
	return inputs{
		recorded: map[string]*plan.Input{},
		schemas:  map[*plan.Description]*arrow.Schema{},
		kept:     map[string]bool{},
		gained:   map[string][]arrow.Field{},
	}
}

// inUse returns plan.Plan.Inputs. It omits the inputs that were only tried, because a later edit must see the columns
// that these have by then.
func (in inputs) inUse(p *plan.Plan) map[string]*plan.Input {
	for _, n := range p.Nodes {
		in.kept[n.Name] = true
	}
	all := map[string]*plan.Input{}
	for name, input := range in.recorded {
		if in.kept[name] {
			all[name] = input
		}
		if own := in.schemas[&input.Columns]; own != nil {
			if widened := withFields(own, in.gained[name]); widened != own {
				input.Widened = schemacodec.Encode(widened)
			}
		}
	}
	return all
}

// RecordedInput returns the entry of plan.Plan.Inputs with a name, and adds it if there is none.
func (c *Compilation) RecordedInput(name string) *plan.Input {
	if c.inputs.recorded[name] == nil {
		c.inputs.recorded[name] = &plan.Input{}
	}
	return c.inputs.recorded[name]
}

// EarlierInput returns the entry of the earlier plan's inputs with a name, or the zero value.
func (c *Compilation) EarlierInput(name string) plan.Input {
	return *cmp.Or(c.Earlier.Inputs[name], &plan.Input{})
}

// KeepInput stores the columns of an input with the plan, even if that has no node for it.
func (c *Compilation) KeepInput(name string) { c.inputs.kept[name] = true }

// ColumnsOf returns the columns of a source or a lookup table. They stay as they were first described, until
// its location or its declaration changes, or a captured table is read again. declaration is a hash of the declared
// columns. An empty one matches any other.
func (c *Compilation) ColumnsOf(n *plan.Node, declaration string) (*arrow.Schema, error) {
	return c.describeOnce(n, declaration, &c.RecordedInput(n.Name).Columns, c.EarlierInput(n.Name).Columns)
}

// InferredColumnsOf is like ColumnsOf, for the columns that a source has if it declares none.
func (c *Compilation) InferredColumnsOf(n *plan.Node) (*arrow.Schema, error) {
	return c.describeOnce(n, "", &c.RecordedInput(n.Name).Inferred, c.EarlierInput(n.Name).Inferred)
}

// describeOnce returns the columns of a description, which it fills in from the earlier one or from the connector.
func (c *Compilation) describeOnce(n *plan.Node, declaration string, d *plan.Description,
	earlier plan.Description) (schema *arrow.Schema, err error) {
	location := plan.Hash(cmp.Or(n.Source, &plan.SourceSpec{}).Identity, cmp.Or(n.Lookup, &plan.LookupSpec{}).Identity)
	applies := func(d plan.Description) bool {
		return d.Location == location && (declaration == "" || declaration == d.Declaration)
	}
	switch {
	case applies(*d):
		return c.inputs.schemas[d], nil
	case applies(earlier):
		declaration = earlier.Declaration
		schema, err = c.refreshed(n, earlier)
	default:
		schema, err = c.Describe(n)
	}
	if err != nil {
		return nil, err
	}
	*d = plan.Description{Location: location, Declaration: declaration, Schema: schemacodec.Encode(schema)}
	c.inputs.schemas[d] = schema
	return schema, nil
}

// refreshed returns the columns of an earlier description, with the changes that a new snapshot of its table adopts.
func (c *Compilation) refreshed(n *plan.Node, earlier plan.Description) (*arrow.Schema, error) {
	recorded, err := schemacodec.Decode(earlier.Schema)
	if dropped := c.Dropped[n.TableName()]; dropped != nil && err == nil {
		isDropped := func(f arrow.Field) bool { return slices.Contains(dropped, f.Name) }
		recorded = arrow.NewSchema(slices.DeleteFunc(recorded.Fields(), isDropped), new(recorded.Metadata()))
	}
	// A later revision may read the stored rows of a source, and so has the same types.
	isSameTable := func(name string) bool { return c.Earlier.TableReadBy(name) == n.TableName() }
	if err != nil || !slices.ContainsFunc(c.Resnapshot, isSameTable) {
		return recorded, err
	}
	now, err := c.Describe(n)
	if err != nil || IsRereadWhole(n.Impl) {
		return now, err
	}
	return withCurrentOrders(withoutLostColumns(recorded, now), now), nil
}

// IsRereadWhole reports whether --resnapshot replaces all that a job has read from a source.
func IsRereadWhole(source any) bool {
	c := connectors.OfSource(source).Capture
	return c != nil && !c.ChangesOnly && !c.InsertsOnly
}

// WidenSource gives a source the columns that its table has gained since it was first described,
// for a statement that reads its stored rows. If the builder has that source already, the types of
// the nodes downstream are derived again.
func (c *Compilation) WidenSource(name string, columns *arrow.Schema) error {
	c.inputs.gained[name] = append(c.inputs.gained[name], columns.Fields()...)
	known := c.schemas[name]
	if known == nil || withFields(known, columns.Fields()) == known {
		return nil
	}
	isStale := make([]bool, len(c.nodes))
	for id, n := range c.nodes {
		if isStale[id] = n.Spec.Name == name; isStale[id] {
			if err := c.describeSource(n.Spec); err != nil {
				return err
			}
		}
		for _, in := range n.Spec.Inputs {
			isStale[id] = isStale[id] || isStale[in]
		}
		if !isStale[id] || n.In == nil { // otherwise it is unaffected, or has no type
			continue
		}
		again, err := c.connect(n.Spec, n.inputs)
		if err == nil {
			err = again.setOutput(again.In, nil)
		}
		if err != nil {
			return err
		}
		n.Node = again.Node
	}
	return nil
}

// withFields appends the fields whose names a schema lacks. It returns the schema itself if there are none.
func withFields(schema *arrow.Schema, more []arrow.Field) *arrow.Schema {
	for _, f := range more {
		if !schema.HasField(f.Name) {
			schema = arrow.NewSchema(append(schema.Fields(), f), new(schema.Metadata()))
		}
	}
	return schema
}

// withoutLostColumns returns a recorded schema without the columns that its table no longer has. A
// plan refers to all columns of a table, so it could not be bound even if no query used the lost
// columns.
func withoutLostColumns(recorded, now *arrow.Schema) *arrow.Schema {
	fields := slices.DeleteFunc(recorded.Fields(), func(f arrow.Field) bool { return !now.HasField(f.Name) })
	return arrow.NewSchema(fields, new(recorded.Metadata()))
}

// withCurrentOrders returns a recorded schema with the enums and collations that its columns have now. A
// plan has copies of both in its casts and literals, which would otherwise keep an outdated order.
func withCurrentOrders(recorded, now *arrow.Schema) *arrow.Schema {
	hasOwnOrder := func(t arrow.DataType) bool { return types.IsEnum(t) || types.Collation(t) != "" }
	fields := recorded.Fields()
	for i, f := range fields {
		current, ok := now.FieldsByName(f.Name)
		if ok && (types.Contains(f.Type, hasOwnOrder) || types.Contains(current[0].Type, hasOwnOrder)) {
			fields[i].Type = current[0].Type
		}
	}
	return arrow.NewSchema(fields, new(recorded.Metadata()))
}
