package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/viewlog"
)

// In histories of the kind Logged, the table viewTable is a materialized view. Its log has each row
// that reaches stage 1, so a follower must have exactly the rows that a whole checkpoint has read.
const (
	viewTable   = "last"
	viewHistory = 6 * time.Second // short enough for changes to expire
)

func (j *job) tables() []*pb.Table {
	if j.edited {
		return []*pb.Table{definition(0).table()}
	}
	if !j.logged {
		return nil
	}
	return []*pb.Table{{Name: viewTable, Kind: checkpoint.ViewKind, Stage: 1}}
}

// logChanges adds the changes of the view to the last pack of a snapshot, and any merge that is
// due.
func (g *group) logChanges(f *pendingSnapshot) {
	add := func(body []byte) *pb.Section {
		x := f.packs[len(f.packs)-1]
		s := &pb.Section{Object: uint32(len(f.packs) - 1), Offset: int64(len(x.body)), Length: int64(len(body))}
		x.body = append(x.body, body...)
		return s
	}
	if len(g.parts[1]) > 0 {
		var changes viewlog.Buffer
		for _, r := range f.changed {
			changes.Add(nil, encode([]row{r}), 1)
		}
		log := &pb.ReportLog{Table: viewTable, HistoryUs: viewHistory.Microseconds()}
		for _, frame := range changes.Encode() {
			log.Sections = append(log.Sections, add(frame))
		}
		f.report.Logs = append(f.report.Logs, log)
	}
	l := checkpoint.ViewLogOf(g.manifest, viewTable)
	if l == nil || g.id != checkpoint.FirstGroup(g.manifest) {
		return
	}
	first, count := checkpoint.NextLogMerge(l)
	pieces := l.Pieces[first : first+count]
	bodies, err := g.j.readPieces(g.manifest, pieces)
	if count == 0 || err != nil { // the group's manifest may be stale
		return
	}
	merged, err := viewlog.Merge(pieces, bodies)
	if err != nil {
		g.j.fail("merge the log: %v", err)
	}
	if g.j.rules[BlurCheckpoints] {
		merged = bytes.Join(bodies, nil)
	}
	g.j.stats["merges of logs"]++
	merge := &pb.LogMerge{Table: viewTable, First: uint32(first), Count: uint32(count), Result: add(merged)}
	f.report.LogMerges = append(f.report.LogMerges, merge)
}

func (j *job) readPieces(manifest *pb.Manifest, pieces []*pb.LogPiece) (bodies [][]byte, _ error) {
	for _, p := range pieces {
		s := p.Section
		body, err := checkpoint.GetRange(context.Background(), j.bucket, manifest.Objects[s.Object], s.Offset, s.Length)
		if err != nil {
			return nil, err
		}
		bodies = append(bodies, body)
	}
	return bodies, nil
}

// follower reads the log of the view now and then.
type follower struct {
	log        string // identifies it
	checkpoint uint64
	rows       []row

	expected map[uint64][]row // by whole checkpoint
}

// follow may let the follower read a manifest that has just been committed.
func (a auditor) follow(read []row) {
	f, l, isWhole := &a.j.follower, checkpoint.ViewLogOf(a.manifest, viewTable), a.manifest.Transaction == nil
	if f.expected == nil {
		f.expected = map[uint64][]row{}
	}
	if isWhole {
		f.expected[a.manifest.Epoch] = read
	}
	bodies, err := a.j.readPieces(a.manifest, l.Pieces)
	if err != nil {
		a.j.fail("dangling: the log of the view: %v", err)
		return
	}
	id := fmt.Sprint(a.manifest.Run, "/", l.Term)
	switch {
	case !a.j.oneIn(8): // it falls behind
	case id == f.log && f.checkpoint >= l.Since:
		a.replay(checkpoint.WholePieces(l), bodies)
		a.compare(1, "of the follower", f.rows, f.expected[checkpoint.WholeEpoch(a.manifest)])
		if !isWhole {
			a.j.stats["logs read inside a transaction"]++
		}
	case isWhole:
		if id == f.log {
			a.j.stats["followers behind the history"]++
		} else if f.log != "" {
			a.j.stats["followers of a new log"]++
		}
		f.log, f.rows = id, slices.Clone(read)
		f.checkpoint, _ = checkpoint.LastChange(l)
	}
}

// replay applies the changes after the follower's checkpoint, and checks its rows before each
// further one.
func (a auditor) replay(pieces []*pb.LogPiece, bodies [][]byte) {
	f := &a.j.follower
	after := f.checkpoint
	for i, p := range pieces {
		frames, err := viewlog.Frames(p, bodies[i])
		for _, frame := range frames {
			if frame.Checkpoint <= after || err != nil {
				continue
			}
			if frame.Checkpoint != f.checkpoint && f.checkpoint != after {
				a.compare(1, "of the follower", f.rows, f.expected[f.checkpoint])
			}
			var changes []viewlog.Change
			changes, err = frame.Changes()
			for _, c := range changes {
				f.rows = append(f.rows, slices.Repeat(decode([]byte(c.Row)), int(c.Copies))...)
			}
			f.checkpoint = frame.Checkpoint
		}
		if err != nil {
			a.j.fail("read the log: %v", err)
		}
	}
}

// mutateLog applies the mutations of the log to a manifest that has just taken a checkpoint. since
// is the beginning of the log before that.
func (j *job) mutateLog(manifest *pb.Manifest, since uint64) {
	for _, l := range manifest.ViewLogs {
		if j.rules[SilentExpiry] {
			l.Since = since
		}
		for _, p := range l.Pieces[len(checkpoint.WholePieces(l)):] {
			if j.rules[ShowPartial] {
				p.First, p.Last = manifest.Epoch, manifest.Epoch
			}
		}
	}
}
