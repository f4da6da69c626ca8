package inputs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestDebeziumFiles(t *testing.T) {
	j := runtest.NewCSVJob(t, "r: {from: a, key_by: k, aggregate: {n: sum(v)}}")
	j.Sources = []string{"a: {file: {url: " + j.Dir + "/*.jsonl, debezium: true, key: [id]}}"}
	event := func(lsn int, op string, id int, k string, v any) string {
		return fmt.Sprintf(`{"op":%q,"source":{"lsn":%d},"before":{"id":%d},"after":{"id":%[3]d,"k":%q,"v":%v}}`,
			op, lsn, id, k, v)
	}
	add := func(events ...string) { j.PutNext("%d.jsonl", strings.Join(events, "\n")) }
	first := []string{event(1, "r", 1, "x", 1), event(2, "c", 2, "x", 2), event(3, "c", 3, "y", 4)}
	add(first...)
	add(event(4, "u", 1, "__debezium_unavailable_value", 8), event(5, "d", 2, "", 0), "null")
	j.UntilIdle()
	j.Has(0, "x,8", "y,4")

	add(first...)
	j.UntilIdle()
	j.Has(0, "x,8", "y,4")

	add(event(6, "u", 3, "y", 0.5)) // a dead letter, which still replaces the old row
	j.UntilIdle()
	j.Has(0, "x,8")

	truncate := `{"op":"t","source":{"lsn":8}}`
	add(event(7, "c", 4, "y", 16), truncate, event(9, "c", 5, "z", 32))
	j.UntilIdle()
	add(append(first, truncate)...)
	j.UntilIdle()
	j.Has(0, "z,32")

	j.Operators[0] = "r: {from: a, key_by: k, aggregate: {n: max(id)}}"
	j.Exits(2, "--until-idle")
	j.Says("--allow-state-loss")
	j.Exits(0, "--until-idle", "--allow-state-loss")
	j.Has(0, "z,32", "z,5") // a log of changes keeps the old job's rows
}
