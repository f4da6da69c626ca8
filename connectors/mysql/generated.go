package mysql

import (
	"strings"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// generatedFrom returns connectors.ListedTable.GeneratedFrom.
func generatedFrom(t *server.Table) map[string][]string {
	inputs := map[string][]string{}
	for _, generated := range t.Columns {
		if generated.Expression == "" {
			continue
		}
		for _, c := range t.Columns {
			if c != generated && readsName(generated.Expression, c.Name) {
				inputs[generated.Name] = append(inputs[generated.Name], c.Name)
			}
		}
	}
	return inputs
}

// readsName reports whether the expression of a generated column reads a column. The server lists no
// dependencies, but quotes each column that an expression reads.
func readsName(expression, name string) bool {
	return strings.Contains(foldNames(expression)+foldNames(undoLatin1(expression)), foldNames(column.Quote(name)))
}

// foldNames makes the spellings of a name equal. MySQL adds a backslash before each quote and backslash.
func foldNames(sql string) string { return strings.ToLower(strings.ReplaceAll(sql, `\`, "")) }

// undoLatin1 restores an expression whose bytes MySQL has taken for Latin-1. MariaDB does not do that.
func undoLatin1(expression string) string {
	var bytes []byte
	for _, r := range expression {
		bytes = append(bytes, byte(r))
	}
	return string(bytes)
}
