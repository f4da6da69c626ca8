package sqljob

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// A start binds only the statements that have changed, or whose inputs have. For the others, it
// repeats the lookups of their plan.Binding, so that all checks of the catalog still apply.

// lookup is a name that the binder has looked up.
type lookup struct {
	plan.BoundName
	table *algebra.Table // nil for a plain view
	view  *relation      // nil for a table
}

// origin is the column of a table of which a result has a copy. It is zero for a computed column.
type origin struct {
	table *algebra.Table
	index int
}

// Functions implements binder.FunctionCatalog.
func (m mentionRecorder) Functions(name string) []*binder.Function {
	found := m.catalog.Functions(name)
	m.q.hasOtherInputs = m.q.hasOtherInputs || len(found) > 0
	return found
}

// noteLookup adds a name to q.lookups, unless it is a repetition.
func (q *query) noteLookup(name []parser.Ident, l lookup) {
	for _, part := range name {
		l.Parts = append(l.Parts, part.Identifier)
	}
	isSame := func(other lookup) bool {
		return other.IsMentioned == l.IsMentioned && other.Within == l.Within && slices.Equal(other.Parts, l.Parts)
	}
	if !slices.ContainsFunc(q.lookups, isSame) {
		q.lookups = append(q.lookups, l)
	}
}

// bindingOf returns the record of a bound statement, or nil if each start must bind it.
func (c *compiler) bindingOf(q *query) *plan.Binding {
	b := &plan.Binding{Statement: c.digestOfStatement(q.relation), QueryTraits: q.traits}
	if b.Statement == "" || q.hasOtherInputs {
		return nil
	}
	position := map[*algebra.Table]int{}
	for i, l := range q.lookups {
		if l.table != nil {
			position[l.table], l.IsScanned = i+1, q.tables[l.table.ID] == l.table
		}
		b.Names = append(b.Names, l.BoundName)
	}
	for _, t := range q.tables {
		if t.Constant == nil && position[t] == 0 {
			return nil
		}
	}
	for k, o := range q.origins {
		column := plan.BoundColumn{Value: q.identity.Columns[k]}
		if position[o.table] > 0 {
			column.Name, column.Index = position[o.table], o.index
		}
		b.Columns = append(b.Columns, column)
	}
	b.Inputs, b.Schema = c.digestOfInputs(q), schemacodec.Encode(q.schema)
	// Arrow's format does not distinguish all types of the binder.
	decoded, err := schemacodec.Decode(b.Schema)
	isSame := func(x, y arrow.Field) bool { return x.Equal(y) && types.ArrowName(x.Type) == types.ArrowName(y.Type) }
	if err != nil || decoded.String() != q.schema.String() ||
		!slices.EqualFunc(decoded.Fields(), q.schema.Fields(), isSame) {
		return nil
	}
	return b
}

// repeatLookups returns a query that has only the current tables of a statement. It returns nil if
// the statement has changed since earlier, which may be nil.
func (c catalog) repeatLookups(r *relation, earlier *plan.Query) (*query, error) {
	if earlier == nil || earlier.Binding == nil || earlier.Binding.Statement != c.digestOfStatement(r) {
		return nil, nil
	}
	q, leave, err := c.beginQuery(r)
	if err != nil {
		return nil, err
	}
	defer leave()
	for _, n := range earlier.Binding.Names {
		var name []parser.Ident
		for _, part := range n.Parts {
			name = append(name, parser.Ident{Identifier: part})
		}
		c.within = cmp.Or(c.script.named[n.Within], c.clients.named[n.Within])
		if n.Within != "" && (c.within == nil || (c.within.client.IsFromClient() && !c.clients.stored[c.within.client])) {
			return nil, nil // The plain view may no longer have the name.
		}
		entry, err := mentionRecorder{c, q}.resolve(name, n.IsMentioned)
		if err != nil {
			return nil, err
		}
		if n.IsScanned && entry.Table != nil {
			q.tables[entry.Table.ID] = entry.Table
		}
	}
	return q, nil
}

// keepUnchanged returns the result of a statement without binding it, or nil if that is necessary.
func (c catalog) keepUnchanged(r *relation, earlier *plan.Query, as role) *result {
	q, _ := c.repeatLookups(r, earlier) // binding reports an error with its position
	if q == nil {
		return nil
	}
	b := earlier.Binding
	q.key, q.traits, q.identity.Rows = as.key, b.QueryTraits, earlier.Rows
	if q.hasOtherInputs || b.Inputs != c.digestOfInputs(q) || !c.canCopy(earlier, q) {
		return nil
	}
	var err error
	if q.schema, err = schemacodec.Decode(b.Schema); err != nil {
		return nil
	}
	q.origins = make([]origin, len(b.Columns))
	for k, column := range b.Columns {
		q.identity.Columns = append(q.identity.Columns, column.Value)
		if column.Name > 0 {
			q.origins[k] = origin{q.lookups[column.Name-1].table, column.Index}
		}
	}
	return c.keep(earlier, q, as)
}

// digestOfStatement returns plan.Binding.Statement, or "" if a statement gets no such record. A
// digest of a secret would let readers of the bucket test their guesses.
func (c *compiler) digestOfStatement(r *relation) string {
	if c.Outline.Program == "" || executableDigest() == "" || c.script.secrets.inUse {
		return ""
	}
	return plan.Hash(executableDigest(), c.Outline.Program, c.script.secrets.constants, r.name, r.definition,
		r.edition(), r.zone, c.settingsOf(r), r.options, r.defaults, r.ttl(), r.isFinal, r.mayStartOver)
}

// digestOfInputs returns plan.Binding.Inputs.
func (c *compiler) digestOfInputs(q *query) string {
	var tables []string
	for _, l := range q.lookups {
		if l.table != nil && c.digests[l.table] == "" {
			c.digests[l.table] = digestOfTable(l.table)
		}
		tables = append(tables, c.digests[l.table])
		if l.view != nil {
			tables = append(tables, l.view.name, l.view.definition, l.view.zone, fmt.Sprint(l.view.edition()))
		}
	}
	return plan.Hash(tables, q.key, c.readsTime(q))
}

// digestOfTable covers all fields of a table that are data, including any that it gains.
func digestOfTable(t *algebra.Table) string {
	data := struct {
		*algebra.Table
		Schema   []byte
		ColumnID []string

		Lookup, Narrow, Source, Complete, Plain bool // these follow from the script
	}{Table: t, Schema: schemacodec.Encode(t.Schema), Lookup: t.Lookup != nil}
	for _, f := range t.Schema.Fields() {
		data.ColumnID = append(data.ColumnID, types.ArrowName(f.Type))
		if t.ColumnID != nil {
			data.ColumnID = append(data.ColumnID, t.ColumnID(f.Name))
		}
	}
	return plan.Hash(data)
}

// executableHeader is the size of the part of an executable in which the linker puts the build ID,
// which is a hash of the whole program.
const executableHeader = 64 << 10

// executableDigest identifies the code of the binder, because another version may give a statement
// another meaning. It is empty if the executable cannot be read.
var executableDigest = sync.OnceValue(func() string {
	path, _ := os.Executable()   // Open fails if it is empty
	if runtime.GOOS == "linux" { // a deployment may have replaced the file
		path = "/proc/self/exe"
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	header, err := io.ReadAll(io.LimitReader(file, executableHeader))
	if err != nil {
		return ""
	}
	return plan.Hash(header, fmt.Sprint(debug.ReadBuildInfo()))
})
