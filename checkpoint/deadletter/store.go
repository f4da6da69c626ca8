package deadletter

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Store reads the dead letters and replay requests of a run, as of one manifest.
type Store struct {
	Bucket   objstore.Bucket
	Manifest *pb.Manifest
}

const extension = ".jsonl"

func (s Store) paths() checkpoint.Paths { return checkpoint.NewPaths(s.Manifest.Job) }

func (s Store) folder() string { return s.paths().DeadOf(s.Manifest.Run) }

// NameOf returns the name of the file with the given key, without its folder and extension.
func (s Store) NameOf(key string) string {
	return strings.TrimSuffix(strings.TrimPrefix(key, s.folder()), extension)
}

func (s Store) nameOfSection(d *pb.DeadSection) string {
	return s.NameOf(s.paths().Dead(s.Manifest.Run, d.Snapshot, d.Index))
}

// snapshotOf returns the snapshot that wrote a file. For the rows that a sink refused, ok is false.
func snapshotOf(file string) (n uint64, ok bool) {
	first, rest, _ := strings.Cut(file, "-")
	n, err := strconv.ParseUint(first, 10, 64)
	return n, err == nil && !strings.Contains(rest, "-")
}

// files returns the sorted names of all files, including committed files that are not written yet.
func (s Store) files(ctx context.Context) (names []string, err error) {
	for o, err := range s.Bucket.List(ctx, s.folder()) {
		if err != nil {
			return nil, fmt.Errorf("list the dead letters: %w", err)
		}
		// A newer file may repeat letters that this manifest has not consumed yet.
		if n, ok := snapshotOf(s.NameOf(o.Key)); !ok || n <= s.Manifest.Epoch {
			names = append(names, s.NameOf(o.Key))
		}
	}
	for _, d := range s.Manifest.DeadSections {
		names = append(names, s.nameOfSection(d))
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Lines returns the lines of a file. A file that has expired, or that a restore has undone, has none.
func (s Store) Lines(ctx context.Context, file string) ([][]byte, error) {
	if n, ok := snapshotOf(file); ok &&
		slices.ContainsFunc(s.Manifest.Undone, func(r *pb.SnapshotRange) bool { return r.First <= n && n <= r.Last }) {
		return nil, nil
	}
	// A pack is deleted only after its files are written, so this order cannot miss both.
	body, err := s.section(ctx, file)
	if errors.Is(err, objstore.ErrNotFound) {
		body, _, err = s.Bucket.Get(ctx, s.folder()+file+extension)
	}
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("read the dead letters %s: %w", file, err)
	}
	return slices.Collect(bytes.Lines(body)), nil
}

// section reads a file's content from its pack.
func (s Store) section(ctx context.Context, file string) ([]byte, error) {
	for _, d := range s.Manifest.DeadSections {
		if x := d.Section; s.nameOfSection(d) == file {
			body, err := s.Bucket.GetRange(ctx, s.Manifest.Objects[x.Object].Key, x.Offset, x.Length)
			if err == nil && crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != x.Crc {
				err = base.WithKind(base.Corrupt, errors.New("their checksum is wrong"))
			}
			return body, err
		}
	}
	return nil, objstore.ErrNotFound
}

// Request lists the files of one replay.
type Request struct {
	Files []string `json:"files"`
	Epoch uint64   `json:"epoch"` // of the manifest from which they were listed
}

// Request returns the request with the given number, or nil if there is none. It does no I/O for a
// run without dead letters.
func (s Store) Request(ctx context.Context, number uint64) (*Request, error) {
	if s.Manifest.GetDead() == 0 {
		return nil, nil
	}
	key := s.paths().Replay(s.Manifest.Run, number)
	body, _, err := s.Bucket.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	var r Request
	if err == nil {
		err = base.WithKind(base.Corrupt, json.Unmarshal(body, &r))
	}
	if err != nil {
		return nil, fmt.Errorf("read the replay request %s: %w", key, err)
	}
	return &r, nil
}

// Progress returns the number of replayed lines of each requested file, and the number of requests.
func (s Store) Progress(ctx context.Context) (lines map[string]int, requests uint64, err error) {
	at, lines := s.Manifest.Replay, map[string]int{}
	for ; ; requests++ {
		r, err := s.Request(ctx, requests)
		if r == nil && err == nil && requests < at.GetRequest() {
			err = base.WithKind(base.Corrupt, fmt.Errorf("%s is missing, so the replayed dead letters are unknown: "+
				"restore the object", s.paths().Replay(s.Manifest.Run, requests)))
		}
		if r == nil {
			return lines, requests, err
		}
		for i, file := range r.Files {
			switch cmp.Or(cmp.Compare(requests, at.GetRequest()), cmp.Compare(uint32(i), at.GetFile())) {
			case -1:
				lines[file] = math.MaxInt
			case 0:
				lines[file] = int(at.GetLine())
			default:
				lines[file] = 0
			}
		}
	}
}

// Submit requests a replay of all files that are in no request yet, and returns the number of
// requests. It is safe to call concurrently, from any process.
func (s Store) Submit(ctx context.Context) (requests uint64, err error) {
	files, err := s.files(ctx)
	if err != nil {
		return 0, err
	}
	for {
		requested, n, err := s.Progress(ctx)
		files = slices.DeleteFunc(files, func(file string) bool {
			_, taken := requested[file]
			_, ok := snapshotOf(file)
			return taken || !ok
		})
		if err != nil || len(files) == 0 || s.Manifest.Dead == 0 {
			return n, err
		}
		body, _ := json.Marshal(Request{files, s.Manifest.Epoch}) // it has only strings and numbers
		_, err = s.Bucket.PutIf(ctx, s.paths().Replay(s.Manifest.Run, n), body, objstore.Absent)
		if err == nil {
			return n + 1, nil
		}
		if !errors.Is(err, objstore.ErrPrecondition) && !errors.Is(err, objstore.ErrConflict) {
			return 0, fmt.Errorf("request the replay: %w", err)
		}
	}
}

// Entry is a letter with its id, FILE:LINE. A letter gets a new id when its replay fails.
type Entry struct {
	ID string `json:"id"`
	Letter
}

// Each calls yield, until it returns false, for the letters that no replay has consumed. If only is
// not empty, it names the one file to read.
func (s Store) Each(ctx context.Context, only string, yield func(Entry) bool) error {
	files, err := s.files(ctx)
	if err != nil {
		return err
	}
	replayed, _, err := s.Progress(ctx)
	if err != nil {
		return err
	}
	for _, file := range files {
		if only != "" && file != only {
			continue
		}
		lines, err := s.Lines(ctx, file)
		if err != nil {
			return err
		}
		for i, line := range lines {
			l, err := Parse(line)
			if err != nil {
				l = Letter{Reason: err.Error(), Raw: string(line), Refused: "the dead letter is damaged"}
			}
			if (l.Record == nil || i >= replayed[file]) && !yield(Entry{fmt.Sprintf("%s:%d", file, i+1), l}) {
				return nil
			}
		}
	}
	return nil
}
