package mysql

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// maxKeyValues limits the parameters of a query. With many more, the server would abandon the index itself.
const maxKeyValues = 10_000

// selectByKeys returns the clauses that select at least the rows with some keys, and their arguments. Keys is as
// in connectors.OpenRequest. The clauses compare as many leading columns of the key as the server compares like
// Sabot does. If there are none, they select all rows.
func selectByKeys(t *server.Table, keys arrow.RecordBatch) (clauses string, arguments []any) {
	all := " from " + t.From()
	if keys == nil || keys.NumRows()*keys.NumCols() > maxKeyValues {
		return all, nil
	}
	var writers []*column.Writer
	for i, f := range keys.Schema().Fields() {
		if i == len(t.Key) || f.Name != t.Key[i] || !t.Column(f.Name).ReadableAs(f.Type, true) {
			break // the key has changed since the statement was compiled
		}
		writers = append(writers, t.Column(f.Name).Writer(f.Type, false))
	}
	conditions := []string{"false"}
	for row := range int(keys.NumRows()) {
		condition, values := matchKey(t, writers, keys, row)
		if condition == "" {
			return all, nil
		}
		conditions, arguments = append(conditions, condition), append(arguments, values...)
	}
	return " from " + t.FromIndex() + " where " + strings.Join(conditions, " or "), arguments
}

// matchKey returns the condition for one row of keys, or "" if it cannot use the index.
func matchKey(t *server.Table, writers []*column.Writer, keys arrow.RecordBatch, row int) (string, []any) {
	var terms []string
	var arguments []any
	for i, w := range writers {
		match := w.Match(vector.ValueAt(keys.Column(i), row), t.Prefixes[w.Name])
		if match.IsImpossible {
			return "false", nil
		} else if match.Parameter == "" {
			break
		}
		terms = append(terms, column.Quote(w.Name)+" = "+match.Parameter)
		arguments = append(arguments, match.Argument)
	}
	return strings.Join(terms, " and "), arguments
}
