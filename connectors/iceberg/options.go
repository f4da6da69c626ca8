package iceberg

import (
	"maps"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the iceberg connector for SQL. The option catalog = 'glue'
// selects the given catalog.
func Connector(glue Catalog) option.Connector {
	return option.Connector{
		Name:   "iceberg",
		Source: func(v option.Value) connectors.Source { return decodeSource(v, glue) },
		Sink:   func(v option.Value) option.Sink { return decodeSink(v, glue) },
	}
}

// decode decodes the options that locate a table, and the given ones.
func (t *Table) decode(v option.Value, glue Catalog, fields option.Fields) {
	var service REST
	maps.Copy(fields, option.Fields{
		"url":   &t.URL,
		"table": &t.Name,
		// The folders besides the table's own in which its files may be, as after `add_files`.
		"locations": &t.Locations,
		// The catalog of the table: glue, the ARN of a table bucket, or the URL of a REST catalog. Without
		// one, the table's folder is its own catalog.
		"catalog":    &service.URL,
		"warehouse":  &service.Warehouse,
		"token_file": &service.TokenFile,
		// The client credentials with which to obtain tokens for a REST catalog.
		"oauth": func(v option.Value) {
			service.OAuth = &OAuth{}
			v.Decode(service.OAuth.Options())
		},
	})
	v.Decode(fields)
	switch name := service.URL; {
	case strings.HasPrefix(name, "http://"), strings.HasPrefix(name, "https://"):
		t.Catalog = service
	case service != REST{URL: name}:
		v.Errorf("warehouse, token_file and oauth need a catalog with an http or https URL")
	case name == "glue":
		t.Catalog = glue
	case strings.HasPrefix(name, "arn:"):
		t.Catalog = S3Tables{name}
	case name != "":
		v.Errorf("the catalog %q must be glue, the ARN of a table bucket, or the URL of a REST catalog", name)
		return
	}
	if err := t.validate(); err != nil {
		v.Errorf("%v", err)
	}
}

func decodeSource(v option.Value, glue Catalog) connectors.Source {
	var s Source
	s.decode(v, glue, option.Fields{
		"columns": &s.Columns,
		"watch":   &s.Watch,
		"start":   &s.Start,
		// What a snapshot that deletes or updates rows does: fail, which is the default, skip, or follow, which
		// makes the table a changelog.
		"on_change": func(v option.Value) {
			s.OnChange = map[string]ChangePolicy{"skip": Skip, "follow": Follow}[v.OneOf("fail", "skip", "follow")]
		},
		// With `on_change = 'follow'`: the table's primary key.
		"key": &s.Key,
	})
	if err := s.checkOptions(); err != nil {
		v.Errorf("%v", err)
	}
	return s
}

func decodeSink(v option.Value, glue Catalog) option.Sink {
	s := &Sink{}
	s.decode(v, glue, option.Fields{
		// The columns that identify a row. With a key, the table holds one current row for each.
		"key":          &s.Key,
		"create":       &s.Create,
		"partition_by": &s.PartitionBy,
		"roll_age":     &s.RollAge,
		"roll_bytes":   &s.RollBytes,
		// Whether the sink compacts files and expires snapshots. Defaults to true if Sabot has created the
		// table, except on S3 Tables.
		"maintain":       func(v option.Value) { s.Maintain = new(v.Bool()) },
		"keep_snapshots": &s.KeepSnapshots,
	})
	return option.Sink{Committed: s}
}
