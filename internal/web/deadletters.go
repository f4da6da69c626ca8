package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	maxDeadFiles = 20       // files to read for one response
	maxDeadBytes = 16 << 20 // limit on their total size
	shownLetters = 5        // examples per group
)

func (s *Server) deadLetters(r *http.Request) (any, error) {
	ctx := r.Context()
	j, err := s.read(ctx, r.PathValue("job"), "")
	if err != nil {
		return nil, err
	}
	l, err := s.lineageOf(ctx, j)
	if err != nil {
		return nil, err
	}
	files, err := s.deadFiles(ctx, j.manifest)
	if err != nil {
		return nil, err
	}
	store := deadletter.Store{Bucket: s.opt.Bucket, Manifest: j.manifest}
	written, bytes := map[string]string{}, int64(0) // times, by the name of the file
	for _, f := range files {
		bytes += f.Size
		if bytes > maxDeadBytes && len(written) > 0 {
			break
		}
		written[store.NameOf(f.Key)] = checkpoint.Instant(f.Modified.UnixMicro())
	}
	out := &DeadLetters{Total: max(0, j.manifest.Dead-j.manifest.Replay.GetAccepted()), Groups: []DeadGroup{},
		Failing: failingGroups(j.manifest), Repaired: []DeadGroup{}}
	var entries []deadletter.Entry
	err = store.EachIn(ctx, slices.Collect(maps.Keys(written)), func(e deadletter.Entry) bool {
		entries = append(entries, e)
		return true
	})
	if err != nil {
		return nil, err
	}
	at := func(e deadletter.Entry) string { return written[deadletter.FileOf(e.ID)] }
	slices.SortStableFunc(entries, func(a, b deadletter.Entry) int { return cmp.Compare(at(a), at(b)) })
	names := l.plan.UserNames()
	for _, e := range slices.Backward(entries) {
		e.Operator = names.Of(e.Operator)
		out.add(e, at(e))
	}
	if out.Total > 0 && len(files) == 0 {
		out.Note = "The bucket has no dead letters. They will be written at the next checkpoint, " +
			"unless they have expired."
	}
	for _, groups := range [][]DeadGroup{out.Groups, out.Failing, out.Repaired} {
		for i := range groups {
			groups[i].Reason = secret.RedactReason(groups[i].Reason)
		}
		slices.SortStableFunc(groups, func(a, b DeadGroup) int { return b.Count - a.Count })
	}
	return out, nil
}

// failingGroups returns the current failures. They come from the manifest, because their dead letters
// may be older than any file that the page reads.
func failingGroups(manifest *pb.Manifest) []DeadGroup {
	groups := []DeadGroup{}
	for _, o := range manifest.Operators {
		for _, c := range o.Failures.GetCurrent() {
			if c.Rows > 0 {
				groups = append(groups, DeadGroup{Operator: checkpoint.LabelOf(manifest, o.Name), Reason: c.Reason,
					Count: int(c.Rows), Newest: []DeadLetter{}, node: o.Name, hash: c.Hash})
			}
		}
	}
	return groups
}

// deadFiles returns the run's most recent dead-letter files, newest first.
func (s *Server) deadFiles(ctx context.Context, manifest *pb.Manifest) (files []objstore.Object, err error) {
	for o, err := range s.opt.Bucket.List(ctx, checkpoint.NewPaths(manifest.Job).DeadOf(manifest.Run)) {
		if err != nil {
			return nil, err
		}
		files = append(files, o)
	}
	slices.SortStableFunc(files, func(a, b objstore.Object) int { return b.Modified.Compare(a.Modified) })
	return files[:min(len(files), maxDeadFiles)], nil
}

// add adds a letter, which was written at the given time, to the group of its operator and reason.
func (d *DeadLetters) add(e deadletter.Entry, at string) {
	groups, failing := &d.Groups, e.Node != "" && !e.Repaired
	switch {
	case failing:
		groups = &d.Failing
	case e.Repaired:
		groups = &d.Repaired
	default:
		d.Read++
	}
	i := slices.IndexFunc(*groups, func(g DeadGroup) bool {
		if failing {
			return g.node == e.Node && g.hash == checkpoint.CauseHash(e.Reason)
		}
		return g.Operator == e.Operator && g.Reason == e.Reason
	})
	if i < 0 && failing {
		return // its repair is counted, but not written out yet
	}
	if i < 0 {
		i = len(*groups)
		*groups = append(*groups, DeadGroup{Operator: e.Operator, Reason: e.Reason})
	}
	g := &(*groups)[i]
	if !failing {
		g.Count++
	}
	if len(g.Newest) < shownLetters {
		g.Newest = append(g.Newest, DeadLetter{At: at, Reason: secret.RedactReason(e.Reason), Split: e.Split, Row: e.Row,
			Record: recordOf(&e.Letter)})
	}
}

// recordOf returns the record or row that could not be processed.
func recordOf(l *deadletter.Letter) string {
	values := l.Columns
	switch {
	case l.Raw != "":
		return l.Raw
	case len(l.RawBytes) > 0:
		return fmt.Sprintf("%x", l.RawBytes)
	case values == nil && l.Key == nil:
		return ""
	case values == nil:
		values = l.Key
	}
	text, _ := json.Marshal(values)   // they were decoded from JSON
	if l.Node != "" && l.Key != nil { // the columns in use may not identify the row
		return l.Origin() + " " + string(text)
	}
	return string(text)
}
