package run

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDebeziumFiles(t *testing.T) {
	j := newCSVJob(t, "r: {from: a, key_by: k, aggregate: {n: sum(v)}}")
	j.sources = []string{"a: {file: {url: " + j.dir + "/*.jsonl, debezium: true, key: [id]}}"}
	event := func(lsn int, op string, id int, k string, v any) string {
		return fmt.Sprintf(`{"op":%q,"source":{"lsn":%d},"before":{"id":%d},"after":{"id":%[3]d,"k":%q,"v":%v}}`,
			op, lsn, id, k, v)
	}
	add := func(events ...string) {
		j.files++
		path := filepath.Join(j.dir, fmt.Sprint(j.files, ".jsonl"))
		if err := os.WriteFile(path, []byte(strings.Join(events, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	first := []string{event(1, "r", 1, "x", 1), event(2, "c", 2, "x", 2), event(3, "c", 3, "y", 4)}
	add(first...)
	add(event(4, "u", 1, "__debezium_unavailable_value", 8), event(5, "d", 2, "", 0), "null")
	j.untilIdle()
	j.has(0, "x,8", "y,4")

	add(first...)
	j.untilIdle()
	j.has(0, "x,8", "y,4")

	add(event(6, "u", 3, "y", 0.5)) // a dead letter, which still replaces the old row
	j.untilIdle()
	j.has(0, "x,8")

	truncate := `{"op":"t","source":{"lsn":8}}`
	add(event(7, "c", 4, "y", 16), truncate, event(9, "c", 5, "z", 32))
	j.untilIdle()
	add(append(first, truncate)...)
	j.untilIdle()
	j.has(0, "z,32")

	j.operators[0] = "r: {from: a, key_by: k, aggregate: {n: max(id)}}"
	j.exits(exitUsage, "--until-idle")
	j.says("--resnapshot a")
	j.exits(exitDone, "--until-idle", "--resnapshot", "a", "--allow-state-loss")
	j.has(0, "z,32", "z,5") // a log of changes keeps the old job's rows
}

func TestDebeziumAvroFiles(t *testing.T) {
	j := newCSVJob(t, "r: {from: a, select: [id, day]}")
	j.sources = []string{"a: {file: {url: " + j.dir + "/*.avro, debezium: true, key: [id]}}"}
	const schema = `{"type":"record","name":"E","fields":[{"name":"op","type":"string"},{"name":"after","type":
		{"type":"record","name":"V","fields":[{"name":"id","type":"int"},
		{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}}]}}]}`
	sized := func(s string) string { return string(binary.AppendVarint(nil, int64(len(s)))) + s }
	sync := strings.Repeat("s", 16)
	header := "Obj\x01\x02" + sized("avro.schema") + sized(schema) + "\x00" + sync
	for i, event := range []string{"\x02c\x0e\x02", "\x02u\x0e\x04"} {
		path := filepath.Join(j.dir, fmt.Sprint(i, ".avro"))
		if err := os.WriteFile(path, []byte(header+"\x02"+sized(event)+sync), 0o600); err != nil {
			t.Fatal(err)
		}
		j.untilIdle()
		j.has(0, fmt.Sprint("7,1970-01-0", i+2))
	}
}
