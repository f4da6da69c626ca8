package frontend

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/jobview"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/stdout"
	"github.com/sabot-stream/sabot/connectors/tick"
)

// Connectors lists the connectors that SQL can name.
type Connectors []option.Connector

// WithBuiltIn returns the connectors that a program has passed, followed by those that need no
// client library. Of several connectors with one name, only the first is kept.
func WithBuiltIn(given []option.Connector) (list Connectors) {
	builtIn := []option.Connector{file.Connector(nil), stdout.Connector(), tick.Connector(), jobview.Connector()}
	for _, c := range slices.Concat(given, builtIn) {
		if _, taken := list.Find(c.Name); !taken {
			list = append(list, c)
		}
	}
	return list
}

// Find returns the connector with a name.
func (list Connectors) Find(name string) (option.Connector, bool) {
	for _, c := range list {
		if c.Name == name {
			return c, true
		}
	}
	return option.Connector{}, false
}

// optIn names the connectors of package all that are not built in. This package must not import them.
var optIn = []string{"http", "iceberg", "kafka", "kinesis", "mysql", "postgres"}

// OptInHint returns advice, in parentheses after a space, if name is one of Sabot's connectors but
// the program has not passed it. Otherwise it returns "".
func (list Connectors) OptInHint(name string) string {
	if _, passed := list.Find(name); passed || !slices.Contains(optIn, name) {
		return ""
	}
	return fmt.Sprintf(" (this program does not include it: pass %s.Connector or all.Connectors, from "+
		"the packages connectors/%[1]s and connectors/all, to sqljob.New or the function that parses the job)", name)
}
