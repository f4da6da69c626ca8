package pgcatalog

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
)

// The bits of indoption.
const (
	descendingOption = 1 << iota
	nullsFirstOption
)

// indexes lists pg_index, pg_indexes and the statistics of indexes.
func (c *Catalog) indexes() (rows []row) {
	for _, r := range c.own {
		columns := c.columnsOf(r)
		for _, x := range r.indexes {
			described := row{"indexrelid": x.oid, "indrelid": r.oid, "indnatts": len(x.by), "indnkeyatts": len(x.by),
				"indisprimary": x.isPrimary, "indisunique": x.isPrimary || x.isUnique, "indisvalid": x.isValid,
				"indisready": true, "indislive": true, "indimmediate": true,
				"schemaname": r.Schema, "tablename": r.Name, "indexname": x.name,
				"indexdef": x.definition(r.qualifiedName()),
				"relid":    r.oid, "relname": r.Name, "indexrelname": x.name}
			for _, o := range x.by {
				option := 0
				if o.Descending {
					option |= descendingOption
				}
				if o.NullsFirst {
					option |= nullsFirstOption
				}
				a := columns[r.number(o.Column)-1]
				elements := row{"indkey": a.number, "indoption": option, "indcollation": a.typ["typcollation"],
					"indclass": operatorClassOf(a)}
				for vector := range elements {
					described[vector] = described.text(vector) + " " + elements.text(vector)
				}
			}
			rows = append(rows, described)
		}
	}
	return rows
}

// operatorClassOf returns the OID of the default operator class of a column.
func operatorClassOf(a attribute) int64 {
	input := a.typ.int("oid")
	switch {
	case types.IsEnum(a.Type):
		input = anyEnumOID
	case types.IsRange(a.Type):
		input = anyRangeOID
	case a.typ["typcategory"] == "A":
		input = anyArrayOID
	}
	// A type without a class of its own, such as varchar, takes the class of text.
	for _, input := range []int64{input, textOID} {
		for _, class := range operatorClasses() {
			if class.int("opcintype") == input {
				return class.int("oid")
			}
		}
	}
	return 0
}

// definition returns the statement that creates the index on a table with the given name in SQL.
func (x index) definition(table string) string {
	command := "CREATE INDEX"
	if x.isPrimary || x.isUnique {
		command = "CREATE UNIQUE INDEX"
	}
	return fmt.Sprintf("%s %s ON %s USING btree (%s)", command, quote(x.name), table, x.keys())
}

func (x index) keys() string {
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
	return strings.Join(keys, ", ")
}

// constraints lists pg_constraint, with the further column definition.
func (c *Catalog) constraints() (rows []row) {
	// Postgres cannot restore a constraint on a materialized view. Without one, pg_dump writes the
	// key as a unique index. An alias in its query identifies it, whatever its application_name is.
	isDump := strings.Contains(c.Statement, "AS contableoid")
	for _, r := range c.own {
		if r.Key == nil || (isDump && r.Kind == materializedKind) {
			continue
		}
		var numbers []string
		for _, column := range r.Key {
			numbers = append(numbers, textOf(r.number(column)))
		}
		key := r.indexes[0]
		rows = append(rows, row{"oid": c.partOID(r, "key"), "conname": key.name, "connamespace": c.schemas[r.Schema],
			"contype": "p", "conrelid": r.oid, "conindid": key.oid, "conkey": arrayOf(numbers), "convalidated": true,
			"conislocal": true, "connoinherit": true, "confupdtype": " ", "confdeltype": " ", "confmatchtype": " ",
			"definition": "PRIMARY KEY (" + key.keys() + ")"})
	}
	return rows
}
