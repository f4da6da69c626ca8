package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// objectIDs has the numbers by which the server knows a table and its columns.
//
// A restore from a dump keeps the rows, but assigns other numbers. They are therefore compared only
// within one incarnation of the database. Across incarnations, a source relies on its history, and a
// sink on outputsTable.
//
// After a restore from a dump, a sink therefore does not notice a table that is replaced before the
// job's next start, or a column that is dropped and added again.
type objectIDs struct {
	incarnation string
	table       string
	oid         uint32         // 0 for a view or a foreign table, which can be replaced without losing rows
	columns     map[string]int // attnum by name
}

func (d *definition) objectIDs(incarnation, table string) objectIDs {
	ids := objectIDs{incarnation: incarnation, table: table, oid: d.OID, columns: map[string]int{}}
	for _, c := range d.Columns {
		ids.columns[c.Name] = c.Number
	}
	return ids
}

func objectID(oid uint32) string { return fmt.Sprint("OID ", oid) }

// tableID returns connectors.ListedTable.ID.
func tableID(incarnation string, oid uint32) string { return fmt.Sprintf("%s#%d#", incarnation, oid) }

// identity returns the identity of the table. A column that was recorded in another incarnation is
// matched by its name, and keeps that id.
func (o objectIDs) identity(recorded connectors.Identity) (now connectors.Identity) {
	name := "table " + o.table
	if o.incarnation != "" {
		name += " in database " + o.incarnation
	}
	if o.oid != 0 {
		now.Objects = []connectors.Object{{Name: name, ID: objectID(o.oid)}}
	}
	prefix := tableID(o.incarnation, o.oid)
	for _, column := range slices.Sorted(maps.Keys(o.columns)) {
		id, ok := recorded.IDOf(column)
		if o.oid == 0 { // a replacement may have its columns in another order
			id = prefix + column
		} else if !ok || strings.HasPrefix(id, prefix) {
			id = fmt.Sprint(prefix, o.columns[column])
		}
		now.Fields = append(now.Fields, connectors.Field{Path: []string{column}, ID: id})
	}
	return now
}

// compareIdentities returns an error unless now continues the recorded identity. The log and COPY know
// columns only by name, so a used column must also have kept its name.
func compareIdentities(recorded, now connectors.Identity, used *arrow.Schema) error {
	if err := recorded.Compare(now, used); err != nil {
		return err
	}
	for _, f := range used.Fields() {
		if name := currentName(recorded, now, f.Name); name != f.Name {
			return connectors.ChangedColumn(connectors.Renamed, f.Name, fmt.Sprintf("column %q", f.Name),
				fmt.Sprintf("it is called %q now", name))
		}
	}
	return nil
}

// currentName returns the name that a recorded column has now, or the given one if it cannot tell.
func currentName(recorded, now connectors.Identity, name string) string {
	id, _ := recorded.IDOf(name)
	if i := slices.IndexFunc(now.Fields, func(f connectors.Field) bool { return f.ID == id }); i >= 0 {
		return now.Fields[i].Path[0]
	}
	return name
}

// withAcceptedNames returns the schema of an output that may have waited while the job was adapted to a
// renamed column. The record has a new name only after a start at which the job did not use the old one.
func withAcceptedNames(recorded, now connectors.Identity, rows *arrow.Schema) *arrow.Schema {
	fields := rows.Fields()
	for i, f := range fields {
		name := currentName(recorded, now, f.Name)
		was, _ := recorded.IDOf(f.Name)
		if is, _ := recorded.IDOf(name); is == was && !rows.HasField(name) {
			fields[i].Name = name
		}
	}
	return arrow.NewSchema(fields, nil)
}

// isForgotten reports whether neither the table nor its record has a column. An output then predates the
// start at which the column was removed from the job, and is written without it.
func isForgotten(recorded, now connectors.Identity, name string) bool {
	_, wasThere := recorded.IDOf(name)
	_, isThere := now.IDOf(name)
	return isRecorded(recorded) && !wasThere && !isThere
}

// incarnationOf returns the system identifier of the server, and the OID of the database.
func incarnationOf(ctx context.Context, db querier) (incarnation string, err error) {
	const database = "(select oid::text from pg_database where datname = current_database())"
	err = db.QueryRow(ctx, "select system_identifier || '/' || "+database+" from pg_control_system()").Scan(&incarnation)
	if sqlState(err) == insufficientPrivilege { // an administrator has revoked the function
		err = db.QueryRow(ctx, "select "+database).Scan(&incarnation)
	}
	if err != nil {
		return "", fmt.Errorf("identify the database: %w", err)
	}
	return incarnation, nil
}

const findObjectIDs = `
select case when c.relkind in ('r', 'p') then c.oid::bigint else 0 end, n.nspname,
	coalesce((select oid::bigint from pg_class where relnamespace = n.oid and relname = '` + outputsTable + `'), 0),
	(select coalesce(json_object_agg(attname, attnum), '{}') from pg_attribute
		where attrelid = c.oid and attnum > 0 and not attisdropped)
from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = ` + firstCandidate

func isRecorded(i connectors.Identity) bool { return len(i.Objects) > 0 || i.LastOutput != nil }

// errNoTable returns the error for a sink whose table has been dropped.
func (s *Sink) errNoTable() error {
	return connectors.Changed(connectors.Replaced, "table "+s.Table, "it does not exist in "+s.database().String())
}

// identify returns the identity of the sink's table. Database is from incarnationOf, and id names
// the job, the run and the sink.
func (s *Sink) identify(ctx context.Context, db *sinkConn, database string, id connectors.OutputID,
	recorded connectors.Identity) (now connectors.Identity, err error) {
	ids := objectIDs{table: s.Table}
	var schema string
	var outputs uint32
	err = db.QueryRow(ctx, findObjectIDs, db.path.candidates(s.Table)).
		Scan(&ids.oid, &schema, &outputs, &ids.columns)
	if errors.Is(err, pgx.ErrNoRows) {
		return now, s.errNoTable()
	} else if err != nil {
		return now, fmt.Errorf("identify table %s: %w", s.Table, err)
	}
	// A dump may also be restored into the same database. It then replaces both tables.
	ids.incarnation = fmt.Sprintf("%s/%d", database, outputs)
	var last uint64
	if outputs != 0 {
		if last, err = lastOutput(ctx, db, schema, id); err != nil {
			return now, err
		}
	}
	now = ids.identity(recorded)
	now.LastOutput = &last
	return now, nil
}

// lastOutput returns the highest number that the outputsTable of a schema has for the sink of id.
func lastOutput(ctx context.Context, db *sinkConn, schema string, id connectors.OutputID) (last uint64, err error) {
	outputs := tableName{schema, outputsTable}
	err = db.queryTable(ctx, outputs, "select coalesce(max(number), 0) from "+outputs.sql()+
		" where job = $1 and run = $2 and sink = $3", id.Job, id.Run, id.Sink).Scan(&last)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", outputsTable, err)
	}
	return last, nil
}
