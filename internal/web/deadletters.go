package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/deadletter"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	maxDeadFiles = 20       // files to read for one response
	maxDeadBytes = 16 << 20 // limit on their total size
	shownLetters = 5        // examples per group
)

// letter is the stored JSON form of a dead letter.
type letter struct {
	Operator string          `json:"operator"`
	Reason   string          `json:"reason"`
	Split    string          `json:"split"`
	Row      *int64          `json:"row"`
	Raw      string          `json:"raw"`
	RawBytes []byte          `json:"raw_bytes"`
	Columns  json.RawMessage `json:"columns"`
	Key      json.RawMessage `json:"key"`
}

// record returns the record or row that could not be processed.
func (l *letter) record() string {
	switch {
	case l.Raw != "":
		return l.Raw
	case len(l.RawBytes) > 0:
		return fmt.Sprintf("%x", l.RawBytes)
	case len(l.Columns) > 0:
		return string(l.Columns)
	}
	return string(l.Key)
}

func (s *Server) deadLetters(r *http.Request) (any, error) {
	ctx := r.Context()
	j, err := s.read(ctx, r.PathValue("job"), "")
	if err != nil {
		return nil, err
	}
	files, err := s.deadFiles(ctx, j.manifest)
	if err != nil {
		return nil, err
	}
	out := &DeadLetters{Total: j.manifest.Dead, Groups: []DeadGroup{}}
	store := deadletter.Store{Bucket: s.opt.Bucket, Manifest: j.manifest}
	replayed, _, err := store.Progress(ctx)
	if err != nil {
		return nil, err
	}
	out.Total = max(0, out.Total-j.manifest.Replay.GetAccepted())
	var bytes int64
	for _, f := range files {
		if bytes += f.Size; bytes > maxDeadBytes && out.Read > 0 {
			break
		}
		body, _, err := s.opt.Bucket.Get(ctx, f.Key)
		if errors.Is(err, objstore.ErrNotFound) { // a new run has removed it
			continue
		}
		if err != nil {
			return nil, err
		}
		out.add(body, replayed[store.NameOf(f.Key)], checkpoint.Instant(f.Modified.UnixMicro()))
	}
	if out.Total > 0 && len(files) == 0 {
		out.Note = "The bucket has no dead letters. They will be written at the next checkpoint, " +
			"unless they have expired."
	}
	slices.SortStableFunc(out.Groups, func(a, b DeadGroup) int { return b.Count - a.Count })
	return out, nil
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

// add groups the dead letters of one file by operator and reason, newest first.
// The given number of lines have been replayed.
func (d *DeadLetters) add(lines []byte, replayed int, at string) {
	all := slices.Collect(bytes.Lines(lines))
	for k, line := range slices.Backward(all) {
		if k < replayed {
			if l, _ := deadletter.Parse(line); l.Record != nil {
				continue
			}
		}
		var l letter
		if json.Unmarshal(line, &l) != nil {
			l = letter{Reason: "the dead letter itself is not valid JSON", Raw: string(line)}
		}
		d.Read++
		i := slices.IndexFunc(d.Groups, func(g DeadGroup) bool {
			return g.Operator == l.Operator && g.Reason == l.Reason
		})
		if i < 0 {
			i = len(d.Groups)
			d.Groups = append(d.Groups, DeadGroup{Operator: l.Operator, Reason: l.Reason})
		}
		g := &d.Groups[i]
		if g.Count++; len(g.Newest) < shownLetters {
			g.Newest = append(g.Newest, DeadLetter{At: at, Split: l.Split, Row: l.Row, Record: l.record()})
		}
	}
}
