// Package connectors contains recipes for the python connector, each a module and a job that uses
// it. Copy both into your project, and install the library that the module names.
//
//	mongo.py       a source of upserts, from a collection of MongoDB and its change stream
//	sqs.py         a source that acknowledges, from a queue of Amazon SQS
//	clickhouse.py  a sink that appends to a table of ClickHouse
//	delta.py       a sink that appends to a table of Delta Lake
//
// The tests run each job under kills and freezes, and compare its result with its input.
package connectors
