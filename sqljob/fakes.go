package sqljob

import (
	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// ParseWithFakes is like Parse, but replaces all sources and sinks, and leaves undefined variables as they
// are. It also returns a copy of the statements. It is intended for package jobtest.
func ParseWithFakes(file, text string, params map[string]string,
	fakes declared.Fakes, connectors []option.Connector) (*sabot.Job, []parser.Statement) {
	src := &source{file: file, text: text, fakes: fakes}
	statements, _ := src.parse(params) // the job reports the error
	return parseJob(src, params, connectors), statements
}
