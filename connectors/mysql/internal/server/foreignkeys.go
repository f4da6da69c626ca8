package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// ForeignKey is a foreign key that changes the rows of its table. The binlog lacks these changes.
type ForeignKey struct {
	Name                string
	Columns, References []string
	OnDelete, OnUpdate  ledger.Action
	ParentName          connectors.TableName
	// Parent is nil if that table does not exist, which foreign_key_checks = 0 allows. If the user may not
	// see it, it has only a name and a problem.
	Parent *Table
}

// actionOf converts a rule. InnoDB does not implement SET DEFAULT, and treats it as RESTRICT.
func actionOf(rule string) ledger.Action {
	switch {
	case strings.HasPrefix(rule, "CASCADE"):
		return ledger.Cascade
	case strings.HasPrefix(rule, "SET NULL"):
		return ledger.SetNull
	}
	return ledger.Restrict
}

// readForeignKeys sets the foreign keys of the tables in a catalog, without their parents.
func (c *Conn) readForeignKeys(catalog Catalog, names []connectors.TableName) error {
	columns, err := c.rows(`select table_schema, table_name, constraint_name, column_name, referenced_table_schema,
		referenced_table_name, referenced_column_name from information_schema.key_column_usage
		where referenced_table_name is not null and ` + condition("table_schema", names) + `
		order by constraint_name, ordinal_position`)
	if err != nil || len(columns) == 0 {
		return err
	}
	rules, err := c.rows(`select constraint_schema, table_name, constraint_name, delete_rule, update_rule
		from information_schema.referential_constraints where ` + condition("constraint_schema", names))
	if err != nil {
		return err
	}
	rulesOf := map[[3]string][]string{}
	for _, row := range rules {
		rulesOf[[3]string(row)] = row[3:]
	}
	for _, row := range columns {
		t := catalog.Table(connectors.TableName{Schema: row[0], Table: row[1]})
		if t == nil {
			continue
		}
		if n := len(t.ForeignKeys); n == 0 || t.ForeignKeys[n-1].Name != row[2] {
			rule := rulesOf[[3]string(row)]
			if rule == nil {
				if rule, err = c.rulesInDefinition(t, row[2]); err != nil {
					return err
				}
			}
			t.ForeignKeys = append(t.ForeignKeys, &ForeignKey{Name: row[2], OnDelete: actionOf(rule[0]),
				OnUpdate: actionOf(rule[1]), ParentName: connectors.TableName{Schema: row[4], Table: row[5]}})
		}
		fk := t.ForeignKeys[len(t.ForeignKeys)-1]
		fk.Columns, fk.References = append(fk.Columns, row[3]), append(fk.References, row[6])
	}
	for _, t := range catalog.tables {
		t.ForeignKeys = slices.DeleteFunc(t.ForeignKeys, func(fk *ForeignKey) bool {
			return fk.OnDelete == ledger.Restrict && fk.OnUpdate == ledger.Restrict
		})
	}
	return nil
}

// rulesInDefinition returns the rules for deletes and updates of a foreign key. MariaDB hides them in its catalog
// from a user who has only SELECT, but not in the table's definition.
func (c *Conn) rulesInDefinition(t *Table, constraint string) ([]string, error) {
	rows, err := c.rows("show create table " + t.SQL())
	if code(err) == mysql.ER_TABLEACCESS_DENIED_ERROR { // the table is refused for its hidden columns
		return []string{"", ""}, nil
	} else if err != nil {
		return nil, err
	}
	_, rest, ok := strings.Cut(rows[0][1], "\n  CONSTRAINT "+column.Quote(constraint)+" FOREIGN KEY ")
	if !ok {
		return nil, fmt.Errorf("table %s has lost its foreign key %s", t.Name, constraint)
	}
	line, _, _ := strings.Cut(rest, "\n")
	actions := line[strings.LastIndexByte(line, ')')+1:]
	_, onDelete, _ := strings.Cut(actions, "ON DELETE ")
	_, onUpdate, _ := strings.Cut(actions, "ON UPDATE ")
	return []string{onDelete, onUpdate}, nil
}

// findParents sets ForeignKey.Parent in the tables of a catalog, and in all of their ancestors. It does not
// add these to the catalog.
func (c *Conn) findParents(catalog Catalog) error {
	s, known := catalog.settings, map[connectors.TableName]*Table{}
	for level := catalog.tables; len(level) > 0; {
		for name, t := range level {
			known[name] = t
		}
		var missing []connectors.TableName
		for _, t := range level {
			for _, fk := range t.ForeignKeys {
				if _, ok := known[s.FoldTable(fk.ParentName)]; !ok {
					known[s.FoldTable(fk.ParentName)] = nil
					missing = append(missing, fk.ParentName)
				}
			}
		}
		if missing == nil {
			break
		}
		parents, err := c.readTables(s, missing)
		if err != nil {
			return err
		}
		for _, name := range missing {
			if parents.Table(name) == nil {
				if known[s.FoldTable(name)], err = c.hiddenTable(s, name); err != nil {
					return err
				}
			}
		}
		level = parents.tables
	}
	for _, t := range known {
		for i := 0; t != nil && i < len(t.ForeignKeys); i++ {
			t.ForeignKeys[i].Parent = known[s.FoldTable(t.ForeignKeys[i].ParentName)]
		}
	}
	return nil
}

// hiddenTable describes a table that the catalog lacks. It returns nil if the table does not exist.
func (c *Conn) hiddenTable(s *Settings, name connectors.TableName) (*Table, error) {
	t := &Table{Name: name}
	switch _, err := c.rows("select 1 from " + t.From() + " limit 0"); code(err) {
	case mysql.ER_NO_SUCH_TABLE, mysql.ER_BAD_DB_ERROR:
		return nil, nil
	case mysql.ER_TABLEACCESS_DENIED_ERROR, mysql.ER_DBACCESS_DENIED_ERROR:
		t.refuseUnreadable(s)
		return t, nil
	default: // if it has just been created, the log has that
		return nil, err
	}
}
