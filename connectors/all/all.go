// Package all lists every connector that comes with Sabot, for programs that run SQL:
//
//	job := sqljob.Parse("job.sql", script, nil, all.Connectors()...)
//
// Importing it links the clients of Kafka, PostgreSQL, MySQL, Iceberg and AWS. A program that needs
// only some of them compiles faster with a list of its own, such as kafka.Connector().
package all

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/connectors/iceberg"
	"github.com/sabot-stream/sabot/connectors/iceberg/glue"
	"github.com/sabot-stream/sabot/connectors/jobview"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/kinesis"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/connectors/schemaformats"
	"github.com/sabot-stream/sabot/connectors/stdout"
	"github.com/sabot-stream/sabot/connectors/tick"
	"github.com/sabot-stream/sabot/formats/avro"
)

// Connectors returns a new list of all connectors, with all formats.
func Connectors() []option.Connector {
	list := []option.Connector{
		file.Connector(avro.Files{}),
		kafka.Connector(),
		postgres.Connector(),
		mysql.Connector(),
		iceberg.Connector(glue.Catalog{}),
		http.Connector(),
		kinesis.Connector(),
		stdout.Connector(),
		tick.Connector(),
		jobview.Connector(),
	}
	for i, c := range list {
		list[i] = c.WithFormats(schemaformats.Formats())
	}
	return list
}

// Reconnectors returns the arguments of run.Reconnect for all connectors that have resources.
func Reconnectors() []connectors.Reconnector {
	return []connectors.Reconnector{kinesis.Reconnect, postgres.Reconnect}
}
