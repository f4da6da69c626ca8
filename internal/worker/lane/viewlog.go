package lane

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/viewlog"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// viewLog buffers the changes of a view with a history for the next snapshot.
type viewLog struct {
	table   string
	history time.Duration
	changes viewlog.Buffer
	bytes   int64
	held    *backlog
}

// add implements operator.Lane.Log.
func (v *viewLog) add(key, row []byte, copies int64) {
	if n := v.changes.Add(key, row, copies); n > 0 {
		v.bytes += n
		v.held.add(n)
	}
}

// take removes and returns the changes since its last call. There may be none: a report must still
// tell that the view is logged.
func (v *viewLog) take() *pendingLog {
	p := &pendingLog{table: v.table, history: v.history, changes: v.changes}
	v.changes, v.bytes = viewlog.Buffer{}, 0
	return p
}

// pendingLog holds changes of one view in one lane, on their way to the bucket.
type pendingLog struct {
	table   string
	history time.Duration
	changes viewlog.Buffer // until encode
	frames  [][]byte       // until spill
	spilled []*pack.Extent
}

func (l *pendingLog) encode() { l.frames, l.changes = l.changes.Encode(), viewlog.Buffer{} }

// spill moves the frames to a pack.
func (l *pendingLog) spill(p *pack.Spill) {
	for _, piece := range logPieces(l.frames) {
		l.spilled = append(l.spilled, p.Add(piece...))
	}
	l.frames = nil
}

// logPieces divides frames into the pieces of a log.
func logPieces(frames [][]byte) (pieces []objstore.Pieces) {
	bytes := 0
	for _, frame := range frames {
		if len(pieces) == 0 || bytes+len(frame) > checkpoint.MaxPieceBytes {
			pieces, bytes = append(pieces, nil), 0
		}
		last := len(pieces) - 1
		pieces[last], bytes = append(pieces[last], frame), bytes+len(frame)
	}
	return pieces
}

// reportLogs adds the changes of all lanes to a report and its packs. The logs of each lane must be
// in the order in which they were taken.
func reportLogs(r *pb.Report, p *pack.Writer, logs []*pendingLog) {
	frames := map[string][][]byte{} // by table; the lanes share a piece, to keep the manifest small
	for _, l := range logs {
		i := slices.IndexFunc(r.Logs, func(x *pb.ReportLog) bool { return x.Table == l.table })
		if i < 0 {
			i = len(r.Logs)
			r.Logs = append(r.Logs, &pb.ReportLog{Table: l.table, HistoryUs: max(1, l.history.Microseconds())})
		}
		for _, extent := range l.spilled {
			r.Logs[i].Sections = append(r.Logs[i].Sections, p.Uploaded(extent, 0))
		}
		frames[l.table] = append(frames[l.table], l.frames...)
	}
	// These changes follow the spilled ones of their lanes.
	for _, l := range r.Logs {
		for _, piece := range logPieces(frames[l.Table]) {
			l.Sections = append(l.Sections, p.Section(piece, 0))
		}
	}
}
