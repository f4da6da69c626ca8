package deadletter

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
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

// originOf returns the snapshot that wrote a file, or that opened the output whose rejected rows it
// has.
func originOf(file string) (n uint64, ok bool) {
	parts := strings.Split(file, "-")
	if len(parts) < 2 {
		return 0, false
	}
	n, err := strconv.ParseUint(parts[len(parts)-2], 10, 64)
	return n, err == nil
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
		if !d.Changes {
			names = append(names, s.nameOfSection(d))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Lines returns the lines of a file. A file that has expired, or that a restore has undone, has none.
func (s Store) Lines(ctx context.Context, file string) ([][]byte, error) {
	if n, ok := originOf(file); ok && s.undone(n) {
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
		if !d.Changes && s.nameOfSection(d) == file {
			return s.readSection(ctx, d.Section)
		}
	}
	return nil, objstore.ErrNotFound
}

func (s Store) readSection(ctx context.Context, x *pb.Section) ([]byte, error) {
	body, err := checkpoint.GetRange(ctx, s.Bucket, s.Manifest.Objects[x.Object], x.Offset, x.Length)
	if err == nil && crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != x.Crc {
		err = base.Damaged(errors.New("their checksum is wrong"))
	}
	return body, err
}

// undone reports whether a restore has undone a snapshot.
func (s Store) undone(snapshot uint64) bool {
	return slices.ContainsFunc(s.Manifest.Undone, func(r *pb.SnapshotRange) bool {
		return r.First <= snapshot && snapshot <= r.Last
	})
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
	if err != nil {
		return nil, fmt.Errorf("read the replay request %s: %w", key, err)
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("the replay request %s is corrupt: %w; restore the object "+
			"or, if the replay has not begun, delete it and request the replay again", key, err))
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
	const maxFailures = 10
	for failures := 0; ; {
		requested, n, err := s.Progress(ctx)
		files = slices.DeleteFunc(files, func(file string) bool {
			_, taken := requested[file]
			_, ok := originOf(file)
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
		if objstore.IsTransient(err) && failures < maxFailures { // Progress shows whether it took effect.
			failures++
		} else if !errors.Is(err, objstore.ErrPrecondition) {
			return 0, fmt.Errorf("request the replay: %w", err)
		}
	}
}

// Entry is a letter with its id, FILE:LINE. A letter gets a new id when its replay fails.
type Entry struct {
	ID string `json:"id"`
	Letter
	// Repaired is set for a failure that has ended: its row was updated or deleted, or its operator
	// was removed or rebuilt.
	Repaired bool `json:"repaired,omitempty"`
}

// FileOf returns the name of the file that has the letter with the given id.
func FileOf(id string) string { return id[:max(0, strings.LastIndexByte(id, ':'))] }

// Each calls yield, until it returns false, for the letters that no replay has consumed, oldest first.
func (s Store) Each(ctx context.Context, yield func(Entry) bool) error {
	failures, err := s.loadFailures(ctx, 0)
	if err != nil {
		return err
	}
	files, err := s.files(ctx)
	if err != nil {
		return err
	}
	return s.each(ctx, slices.AppendSeq(files, maps.Keys(failures.unwritten)), failures, yield)
}

// EachIn is like Each, but reads only the files with the given names.
func (s Store) EachIn(ctx context.Context, files []string, yield func(Entry) bool) error {
	first := s.Manifest.Epoch
	for _, file := range files {
		if n, ok := snapshotOf(file); ok {
			first = min(first, n)
		}
	}
	failures, err := s.loadFailures(ctx, first)
	if err != nil {
		return err
	}
	return s.each(ctx, files, failures, yield)
}

func (s Store) each(ctx context.Context, files []string, failures *failures, yield func(Entry) bool) error {
	replayed, _, err := s.Progress(ctx)
	if err != nil {
		return err
	}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(files))) {
		snapshot, ok := snapshotOf(file)
		if ok && snapshot > s.Manifest.Epoch {
			continue // see files
		}
		lines := slices.Collect(bytes.Lines(failures.unwritten[file]))
		if len(lines) == 0 {
			if lines, err = s.Lines(ctx, file); err != nil {
				return err
			}
		}
		for i, line := range lines {
			e := Entry{ID: fmt.Sprintf("%s:%d", file, i+1)}
			if e.Letter, err = Parse(line); err != nil {
				e.Letter = Letter{Reason: err.Error(), Raw: string(line), Refused: "the dead letter is damaged"}
			}
			e.Repaired = e.Node != "" && failures.ended(e.Node, line, snapshot)
			consumed := e.Record != nil && i < replayed[file]
			if !consumed && !yield(e) {
				return nil
			}
		}
	}
	return nil
}
