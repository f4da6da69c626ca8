package lane

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/view"
)

// maxCell is the number of characters at which a displayed value is truncated.
const maxCell = 1000

// keepLatest formats the last rows of a sink's batches for the web page. It borrows the batches.
func (s *scope) keepLatest(sink string, batches ...*batch.Batch) {
	rows, free := make([]*pb.DisplayRow, checkpoint.MaxLatestRows), checkpoint.MaxLatestRows
	for k := len(batches) - 1; k >= 0 && free > 0; k-- {
		for i := batches[k].Len() - 1; i >= 0 && free > 0; i-- {
			free--
			rows[free] = displayRow(batches[k], i)
		}
	}
	if free == len(rows) {
		return
	}
	latest := &pb.LatestRows{Sink: sink, Rows: rows[free:], AtUs: s.meter.clock.Now().UnixMicro()}
	for _, f := range batches[0].Schema.Fields() {
		latest.Names = append(latest.Names, displayText(f.Name))
		latest.Types = append(latest.Types, displayText(types.Name(f.Type)))
	}
	s.latest = checkpoint.AddLatest(s.latest, latest)
}

// displayRow formats the i-th selected row of b.
func displayRow(b *batch.Batch, i int) *pb.DisplayRow {
	if b.Sel != nil {
		i = int(b.Sel[i])
	}
	row := &pb.DisplayRow{Retraction: b.Signs != nil && b.Signs[i] < 0}
	for _, c := range b.Cols {
		row.Cells = append(row.Cells, displayText(view.Text(c, i)))
	}
	return row
}

// displayText returns a truncated copy of s that is valid UTF-8, as protobuf requires.
func displayText(s string) string {
	short := fmt.Sprintf("%.*s", maxCell, s)
	if len(short) < len(s) {
		short += "…"
	}
	return strings.ToValidUTF8(short, "\uFFFD")
}
