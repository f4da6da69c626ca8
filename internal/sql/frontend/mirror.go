package frontend

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// MirrorFields returns the options of a mirror, apart from its database and its destination.
func MirrorFields(o *mirror.Options) option.Fields {
	return option.Fields{
		// Patterns of the form schema.table. Defaults to all tables.
		"tables": &o.Tables,
		// Patterns of the form schema.table or schema.table.column.
		"exclude": &o.Exclude,
		// How often a running job looks for new tables. Defaults to 30s.
		"discover_every": &o.DiscoverEvery,
		// Makes the job compare each table with its destination, with this pause between
		// comparisons.
		"verify_every": &o.VerifyEvery,
		// Rows compared per second, on average. Defaults to 10000.
		"verify_rate": &o.VerifyRate,
		// Reports the rows that differ without repairing them.
		"verify_only": &o.VerifyOnly,
	}
}

// MirrorViewFields returns the option that only SQL has, because it takes the SQL compiler.
func MirrorViewFields(views *[]string) option.Fields {
	return option.Fields{
		// Patterns of the form schema.view. The mirror then copies these views of the database, and no table.
		"views": views,
	}
}

// MirrorChangeFields returns the options that SQL has for all tables of a mirror, or for some.
func MirrorChangeFields(c *connectors.MirrorChanges) option.Fields {
	return option.Fields{
		// Keeps deleted rows with their last values, and names a boolean column that is true for them.
		"soft_delete_column": &c.SoftDeleteColumn,
		// Names a column for the time at which the database has committed the last change of each row.
		"change_time_column": &c.ChangeTimeColumn,
		// Ignores updates, deletes and TRUNCATE.
		"inserts_only": &c.InsertsOnly,
	}
}

// DecodeDatabase decodes the source of a mirror. It returns nil after an error.
func DecodeDatabase(c option.Connector, v option.Value) connectors.Database {
	if c.Database == nil {
		v.Errorf("a mirror cannot read from %s: use postgres or mysql", c.Name)
		return nil
	}
	return c.Database(v)
}

// DecodeMirrorSink decodes the destination of a mirror. It returns nil after an error.
func DecodeMirrorSink(c option.Connector, v option.Value) connectors.MirrorSink {
	if v.Has("key") {
		v.Errorf("a mirror takes the key of each table from its source: remove key")
	}
	sink, ok := c.Sink(v).Committed.(connectors.MirrorSink)
	if !ok {
		v.Errorf("a mirror cannot write to %s: use iceberg, postgres or kafka", c.Name)
	}
	return sink
}
