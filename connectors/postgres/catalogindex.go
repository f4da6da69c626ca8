package postgres

import (
	"cmp"
	"slices"
	"strings"
)

// catalogIndex assembles the catalog of each table from catalogRows.
type catalogIndex struct {
	catalogRows
	relations        map[uint32]*relationRow
	children         map[uint32][]attachment
	types            map[typeKey]*typeRow
	collations       map[uint32]*serverCollation
	defaultCollation *serverCollation
	publications     map[uint32]*publicationRow
	publicationNamed map[string]*publicationRow
}

// attachment is a row of pg_inherits.
type attachment struct {
	*relationRow
	version string
}

func newCatalogIndex(rows catalogRows) *catalogIndex {
	x := &catalogIndex{
		catalogRows:      rows,
		relations:        map[uint32]*relationRow{},
		children:         map[uint32][]attachment{},
		types:            map[typeKey]*typeRow{},
		collations:       map[uint32]*serverCollation{},
		publications:     map[uint32]*publicationRow{},
		publicationNamed: map[string]*publicationRow{},
	}
	for i := range rows.Relations {
		r := &rows.Relations[i]
		x.relations[r.OID] = r
		for _, parent := range r.Parents {
			x.children[parent.OID] = append(x.children[parent.OID], attachment{r, parent.Version})
		}
	}
	for i, t := range rows.Types {
		x.types[t.typeKey] = &rows.Types[i]
	}
	for i, k := range rows.Collations {
		x.collations[k.OID] = &rows.Collations[i]
		if k.Default {
			x.defaultCollation = &rows.Collations[i]
		}
	}
	for i, p := range rows.Publications {
		x.publications[p.OID], x.publicationNamed[p.Name] = &rows.Publications[i], &rows.Publications[i]
	}
	return x
}

// catalog returns the catalog of a table that is read through a publication, or nil if there is no
// such table.
func (x *catalogIndex) catalog(oid uint32, publication string) *catalog {
	r := x.relations[oid]
	if r == nil {
		return nil
	}
	c := &catalog{
		definition:      definition{OID: oid, Schema: r.Schema, storage: r.storage},
		table:           &table{oid: oid, tableName: tableName{r.Schema, r.Name}, replica: r.Replica},
		Collations:      map[string]*serverCollation{"": x.defaultCollation},
		Server:          x.Server,
		NextXID:         x.NextXID,
		Standby:         x.Standby,
		Partitioned:     r.Kind == "p",
		PartitionColumn: r.Partitioning.Column,
		IsListed:        r.Partitioning.List,
		Logged:          r.Logged && (r.Kind == "r" || r.Kind == "p"),
		RowSecurity:     r.RowSecurity,
		HasRowSecurity:  r.HasRowSecurity,
		Owner:           r.Owner,
		Readable:        r.Readable,
		Attributes:      r.Attributes,
	}
	x.addColumns(c, r)
	c.addKey(r)
	x.addRows(c, r, "")
	slices.SortFunc(c.Partitions, func(a, b partition) int { return cmp.Compare(a.OID, b.OID) })
	x.addPublication(c, r, publication)
	return c
}

func (x *catalogIndex) addColumns(c *catalog, r *relationRow) {
	if len(r.Expressions) > 0 {
		c.Expressions = map[string]expression{}
	}
	for _, e := range r.Expressions {
		c.Expressions[e.Column] = e
	}
	c.Columns, c.table.columns = make([]sourceColumn, len(r.Columns)), make([]column, len(r.Columns))
	for i, a := range r.Columns {
		t, e := x.types[typeKey{a.Type, a.Modifier, false}], c.Expressions[a.Name]
		c.table.columns[i] = column{name: a.Name, sqlType: t.SQL, notNull: a.Required, generated: e.OID != 0,
			virtual: e.Virtual, equality: t.Equality}
		own := sourceColumn{Name: a.Name, Number: a.Number, Version: a.Version, Type: a.Type, baseType: t.baseType,
			Generated: e.OID, Inputs: e.Inputs}
		if element := x.types[typeKey{a.Type, a.Modifier, true}]; element != nil {
			own.Element = &arrayElement{baseType: element.baseType, Delimiter: element.Delimiter, Dimensions: a.Dims}
			t = element
		}
		own.Enum, own.Labels, own.namers = t.Enum, t.Labels, t.Namers
		own.Nested = t.Nested
		c.Columns[i] = own
		if k := x.collations[a.Coll]; k != nil {
			c.Collations[a.Name] = k
		}
	}
	c.resolveCollations()
}

func (c *catalog) addKey(r *relationRow) {
	t := c.table
	for _, index := range r.Indexes {
		t.unique, t.indexes = append(t.unique, index.Columns), append(t.indexes, index.Name)
		if index.Primary {
			t.primary = index.Columns
		}
		if index.Identity {
			t.identityKey = index.Columns
		}
	}
	c.Key = t.rowKey()
	for _, index := range r.Indexes {
		if index.ID != 0 && slices.Equal(index.Columns, c.Key) {
			c.Constraints = append(c.Constraints, index.ID)
		}
	}
}

// addRows adds the sizes, defaults and partitions of r and its descendants. Bound is as in partition, and is
// empty for the table itself.
func (x *catalogIndex) addRows(c *catalog, r *relationRow, bound string) {
	if r.Kind != "p" {
		c.Rows, c.Bytes = c.Rows+r.Rows, c.Bytes+r.Bytes
	}
	for _, a := range r.Columns {
		if a.Filled {
			c.Filled = append(c.Filled, a.Name)
		}
	}
	x.addColumnLists(c, r)
	for _, k := range x.children[r.OID] {
		p := partition{OID: k.OID, storage: k.storage, Version: k.version, Bound: cmp.Or(bound, k.Bound)}
		c.Partitions = append(c.Partitions, p)
		c.Children = append(c.Children, k.child())
		for name, e := range c.Expressions {
			if e.differsIn(k.Expressions) {
				e.Varies = true
				c.Expressions[name] = e
			}
		}
		x.addRows(c, k.relationRow, p.Bound)
	}
}

func (r *relationRow) child() child {
	k := child{OID: r.OID, Name: r.Display, Leaf: r.Kind != "p", Logged: r.Kind == "r" && r.Logged,
		Full: r.Replica == fullIdentity, Attached: r.Attached}
	for _, index := range r.Indexes {
		if index.Identity || (index.Primary && r.Replica == defaultIdentity) {
			k.Identity = index.Columns
		}
	}
	return k
}

func (x *catalogIndex) addColumnLists(c *catalog, r *relationRow) {
	for _, e := range r.Entries {
		if p := x.publications[e.Publication]; e.Columns != nil && p.NeedsIdentity {
			c.Listed = min(cmp.Or(c.Listed, p.Name), p.Name)
		}
	}
}

// ancestors returns the tables of which r is a partition, at any depth.
func (x *catalogIndex) ancestors(r *relationRow) (all []*relationRow) {
	for r.IsPartition && len(r.Parents) > 0 {
		r = x.relations[r.Parents[0].OID]
		all = append(all, r)
	}
	return all
}

// addPublication adds how the publications include the table, by the rules of
// pg_publication_tables.
func (x *catalogIndex) addPublication(c *catalog, r *relationRow, name string) {
	ancestors := x.ancestors(r)
	for _, a := range ancestors {
		x.addColumnLists(c, a)
		for i := range x.Publications {
			if p := &x.Publications[i]; p.Read && p.ViaRoot && p.includes(a) {
				c.Shadowed = min(cmp.Or(c.Shadowed, p.Name), p.Name)
			}
		}
	}
	p := x.publicationNamed[name]
	if p == nil {
		c.MayPublish = r.Owned && x.Creates
		return
	}
	own := p.entry(r)
	c.publicationOptions, c.Entry, c.MayPublish = p.publicationOptions, own.OID, r.Owned && p.Owned
	c.Shared = p.AllTables || len(p.Schemas) > 0 || p.Entries > 1 || (p.Entries == 1 && own.OID == 0)
	c.Publication = p.link(r, ancestors)

	inherited := slices.ContainsFunc(ancestors, p.includes)
	asRoot := p.ViaRoot && p.includes(r) && !inherited
	asLeaf := !p.ViaRoot && !c.Partitioned && (p.includes(r) || inherited)
	if !asRoot && !asLeaf {
		return
	}
	c.Published = &published{Filtered: own.Filtered && p.Schemas[r.SchemaID] == 0}
	for _, column := range c.Columns {
		if own.Columns != nil && !slices.Contains(own.Columns, column.Number) {
			c.Published.Omitted = append(c.Published.Omitted, column.Name)
		}
	}
}

// entry returns the entry that names a table, or the zero value.
func (p *publicationRow) entry(r *relationRow) entryRow {
	if i := slices.IndexFunc(r.Entries, func(e entryRow) bool { return e.Publication == p.OID }); i >= 0 {
		return r.Entries[i]
	}
	return entryRow{}
}

// includes reports whether the publication has a table, other than through its ancestors.
func (p *publicationRow) includes(r *relationRow) bool {
	publishable := r.Logged && (r.Kind == "r" || r.Kind == "p")
	return publishable && (p.AllTables || p.Schemas[r.SchemaID] != 0 || p.entry(r).OID != 0)
}

func (p *publicationRow) link(r *relationRow, ancestors []*relationRow) publicationLink {
	members := []uint32{p.Schemas[r.SchemaID]}
	var path []string
	byOID := func(a, b *relationRow) int { return cmp.Compare(a.OID, b.OID) }
	for _, k := range slices.SortedFunc(slices.Values(append(ancestors, r)), byOID) {
		members, path = append(members, p.entry(k).OID), append(path, k.Path...)
	}
	members = slices.DeleteFunc(members, func(oid uint32) bool { return oid == 0 })
	slices.Sort(members)
	return publicationLink{Version: p.Version, Members: members, Path: strings.Join(path, ".")}
}
