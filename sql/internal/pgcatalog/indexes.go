package pgcatalog

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// index is the primary key of a table, or a secondary index of a job's view.
type index struct {
	oid       int64
	name      string
	by        []plan.Order
	isPrimary bool
	isValid   bool // queries can use it
}

// indexesOf lists the indexes of a relation that has its OIDs. assign returns a new OID.
func indexesOf(r *Relation, assign func(name string) int64) (all []index) {
	if r.Key != nil {
		key := index{oid: r.indexOID, name: r.Name + "_pkey", isPrimary: true, isValid: true}
		for _, column := range r.Key {
			key.by = append(key.by, plan.Order{Column: column})
		}
		all = append(all, key)
	}
	for _, x := range r.Indexes {
		all = append(all, index{oid: assign(r.Schema + "." + x.Name), name: x.Name, by: x.By, isValid: x.Ready})
	}
	return all
}

// accessMethod is a kind of index, with the OID that it has in Postgres.
type accessMethod struct {
	oid  int64
	name string
}

var btree, hash = accessMethod{403, "btree"}, accessMethod{405, "hash"}

func (x index) method() accessMethod {
	if x.isPrimary {
		return hash
	}
	return btree
}

// definition returns the statement that creates an index of r.
func (x index) definition(r Relation) string {
	var keys []string
	for _, o := range x.by {
		key := quote(o.Column)
		if o.Descending {
			key += " DESC"
		}
		if o.NullsFirst != o.Descending {
			key += map[bool]string{true: " NULLS FIRST", false: " NULLS LAST"}[o.NullsFirst]
		}
		keys = append(keys, key)
	}
	command, table := "CREATE INDEX", quote(r.Schema)+"."+quote(r.Name)
	if x.isPrimary {
		command, table = "CREATE UNIQUE INDEX", quote(r.Name)
	}
	return fmt.Sprintf("%s %s ON %s USING %s (%s)", command, quote(x.name), table, x.method().name,
		strings.Join(keys, ", "))
}

func eachIndex(add func(r Relation, x index, row func(...any))) func(*Catalog, func(...any)) {
	return func(c *Catalog, row func(...any)) {
		for _, r := range c.relations {
			for _, x := range r.indexes {
				add(r, x, row)
			}
		}
	}
}

// eachAttribute is like eachColumn, but also passes the columns of indexes.
func eachAttribute(add func(*Catalog, attribute, func(...any))) func(*Catalog, func(...any)) {
	return func(c *Catalog, row func(...any)) {
		eachColumn(add)(c, row)
		eachIndex(func(r Relation, x index, row func(...any)) {
			for i, o := range x.by {
				f := r.Columns.Field(r.Columns.FieldIndices(o.Column)[0])
				add(c, attribute{Field: f, of: Relation{oid: x.oid}, number: i + 1}, row)
			}
		})(c, row)
	}
}

var pgIndex = table{`indexrelid:oid indrelid:oid indnatts:int indnkeyatts:int indkey:int[] indisprimary:bool
	indisunique:bool indisvalid:bool indoption:int[] indisclustered:bool=false indisreplident:bool=false
	indisready:bool=true indislive:bool=true indisexclusion:bool=false indimmediate:bool=true
	indnullsnotdistinct:bool=false indpred indexprs`,
	eachIndex(func(r Relation, x index, row func(...any)) {
		var numbers, options []string
		for _, o := range x.by {
			option := 0
			if o.Descending {
				option |= 1
			}
			if o.NullsFirst {
				option |= 2
			}
			numbers = append(numbers, strconv.Itoa(r.Columns.FieldIndices(o.Column)[0]+1))
			options = append(options, strconv.Itoa(option))
		}
		row(x.oid, r.oid, len(x.by), len(x.by), "["+strings.Join(numbers, ",")+"]", x.isPrimary, x.isPrimary, x.isValid,
			"["+strings.Join(options, ",")+"]")
	})}

var pgIndexes = table{`schemaname tablename indexname tablespace indexdef`,
	eachIndex(func(r Relation, x index, row func(...any)) { row(r.Schema, r.Name, x.name, nil, x.definition(r)) })}

var pgAm = table{`oid:oid amname amtype=i`, func(_ *Catalog, row func(...any)) {
	row(btree.oid, btree.name)
	row(hash.oid, hash.name)
}}

// indexDefinition is pg_get_indexdef. With the number of a column, it returns only that column.
func indexDefinition(c *Catalog, a []plan.Expr) (plan.Expr, error) {
	const stride = 100                        // exceeds the columns of an index
	texts := mapping{[]any{0}, []any{noText}} // an empty array would have no type
	for _, r := range c.relations {
		for _, x := range r.indexes {
			texts.add(x.oid*stride, x.definition(r))
			for i, o := range x.by {
				texts.add(x.oid*stride+int64(i+1), quote(o.Column))
			}
		}
	}
	key := plan.Cast(a[0], types.Int64).Mul(stride)
	if len(a) > 1 {
		key = key.Add(plan.Cast(a[1], types.Int64))
	}
	return texts.find(key), nil
}
