package deadletter

import (
	"bytes"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// A failed replay writes a letter again, which must preserve its record.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"operator":"in","split":"a.jsonl","position":"line 1","raw":"{"}`))
	f.Add([]byte(`{"raw_bytes":"/w==","record":{"source":"in","context":{"header":["a"]}}}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		l, err := Parse(line)
		if err != nil || l.Record == nil {
			return
		}
		line, _ = l.AppendLine(nil)
		again, err := Parse(line)
		if err != nil || !bytes.Equal(again.Bytes(), l.Bytes()) || again.Record.Row != l.Record.Row {
			t.Fatalf("got %+v, %v; want %+v", again, err, l)
		}
	})
}
