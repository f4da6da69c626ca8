package systems

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestDebeziumAvroFiles(t *testing.T) {
	j := runtest.NewCSVJob(t, "r: {from: a, select: [id, day]}")
	j.Connectors = all.Connectors()
	j.Sources = []string{"a: {file: {url: " + j.Dir + "/*.avro, debezium: true, key: [id]}}"}
	const schema = `{"type":"record","name":"E","fields":[{"name":"op","type":"string"},{"name":"after","type":
		{"type":"record","name":"V","fields":[{"name":"id","type":"int"},
		{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}}]}}]}`
	sized := func(s string) string { return string(binary.AppendVarint(nil, int64(len(s)))) + s }
	sync := strings.Repeat("s", 16)
	header := "Obj\x01\x02" + sized("avro.schema") + sized(schema) + "\x00" + sync
	for i, event := range []string{"\x02c\x0e\x02", "\x02u\x0e\x04"} {
		j.PutNext("%d.avro", header+"\x02"+sized(event)+sync)
		j.UntilIdle()
		j.Has(0, fmt.Sprint("7,1970-01-0", i+2))
	}
}
