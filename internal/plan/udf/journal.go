package udf

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"sync"
)

// MaxJournalBytes bounds a Journal, which an invocation must upload in its last seconds.
const MaxJournalBytes = 32 << 20

// Journal keeps the answers that no checkpoint has committed, so that a replay need not repeat their
// calls. It is only a cache: losing an answer costs a call. It is safe for concurrent use.
//
// Each answer serves one row, and is dropped when that row is committed. A volatile function thus
// still gives distinct answers to rows with equal arguments.
type Journal struct {
	// Load returns the entries that an earlier process has saved at exactly this checkpoint. A later
	// checkpoint may have used them.
	Load func(ctx context.Context, run string, epoch uint64) ([]Entry, error)

	mu     sync.Mutex
	status JournalStatus
	spare  map[CallKey][]Answer // not yet given to a row
	used   map[uint64][]Entry   // by the snapshot that precedes their rows
}

// CallKey is a digest of a function and its arguments.
type CallKey [16]byte

// Entry is an answer in a Journal.
type Entry struct {
	Key CallKey
	Answer
}

func (a Answer) bytes() int { return 64 + len(a.Value) + len(a.Failure) }

// JournalStatus describes a Journal. It is zero until the first call of Resume.
type JournalStatus struct {
	Run       string
	Epoch     uint64 // of the latest checkpoint
	Committed bool   // that checkpoint is later than the one that was loaded

	Loaded, Reused, Added int // answers
	Bytes                 int
	Full                  bool   // an answer did not fit
	Interrupted           string // the name of a function whose call was canceled after that checkpoint
}

// Status returns the current status.
func (j *Journal) Status() JournalStatus {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.status
}

// Resume prepares for a replay from a checkpoint. No call may be in progress.
func (j *Journal) Resume(ctx context.Context, run string, epoch uint64) error {
	if j.Status().Run != run {
		return j.load(ctx, run, epoch)
	}
	j.Commit(epoch)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, entries := range j.used {
		for _, e := range entries {
			j.spare[e.Key] = append(j.spare[e.Key], e.Answer)
		}
	}
	clear(j.used)
	return nil
}

func (j *Journal) load(ctx context.Context, run string, epoch uint64) error {
	entries, err := j.Load(ctx, run, epoch)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.status = JournalStatus{Run: run, Epoch: epoch, Loaded: len(entries)}
	j.spare, j.used = map[CallKey][]Answer{}, map[uint64][]Entry{}
	for _, e := range entries {
		j.spare[e.Key] = append(j.spare[e.Key], e.Answer)
		j.status.Bytes += e.bytes()
	}
	return nil
}

// Commit drops the answers for the rows of a checkpoint. j may be nil.
func (j *Journal) Commit(epoch uint64) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if epoch <= j.status.Epoch {
		return
	}
	j.status.Epoch, j.status.Committed = epoch, true
	j.status.Interrupted = ""
	for after, entries := range j.used {
		if after >= epoch {
			continue
		}
		for _, e := range entries {
			j.status.Bytes -= e.bytes()
		}
		delete(j.used, after)
	}
}

// Entries returns the answers that the next replay may need.
func (j *Journal) Entries() (all []Entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, entries := range j.used {
		all = append(all, entries...)
	}
	// The arguments of a spare answer may never recur, so it must not stay forever.
	if j.status.Committed {
		return all
	}
	for key, answers := range j.spare {
		for _, a := range answers {
			all = append(all, Entry{key, a})
		}
	}
	return all
}

type journalKey struct{}

type journalPosition struct {
	journal *Journal
	after   uint64
}

// WithJournal returns a context under which External.Answers uses j, for rows that follow the barrier
// of the given snapshot. j may be nil.
func WithJournal(ctx context.Context, j *Journal, after uint64) context.Context {
	return context.WithValue(ctx, journalKey{}, journalPosition{j, after})
}

// Answers is like Caller.Call, but skips the rows for which the journal of ctx has an answer.
func (f *External) Answers(ctx context.Context, arguments []string) ([]Answer, error) {
	at, _ := ctx.Value(journalKey{}).(journalPosition)
	if at.journal == nil {
		return f.Call(ctx, arguments)
	}
	keys := make([]CallKey, len(arguments))
	text := append([]byte(f.ID), 0)
	for i, row := range arguments {
		text = append(text[:len(f.ID)+1], row...)
		digest := sha256.Sum256(text)
		keys[i] = CallKey(digest[:])
	}
	answers, missing := at.journal.take(keys, at.after)
	rest := make([]string, len(missing))
	for k, i := range missing {
		rest[k] = arguments[i]
	}
	got, err := f.Call(ctx, rest)
	entries := make([]Entry, len(got))
	for k, a := range got {
		answers[missing[k]] = a
		entries[k] = Entry{keys[missing[k]], a}
	}
	// A cancellation kills interpreters, which is not the fault of their rows.
	canceled := ctx.Err() != nil
	at.journal.add(slices.DeleteFunc(entries, func(e Entry) bool { return e.Missing || (e.Erratic && canceled) }), at.after)
	if canceled {
		at.journal.interrupt(f.Name)
	}
	return answers, err
}

// take returns the spare answers for keys, and the indexes of the keys that have none.
func (j *Journal) take(keys []CallKey, after uint64) (answers []Answer, missing []int) {
	answers = make([]Answer, len(keys))
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, key := range keys {
		spare := j.spare[key]
		if len(spare) == 0 {
			missing = append(missing, i)
			continue
		}
		answers[i], j.spare[key] = spare[0], spare[1:]
		j.used[after] = append(j.used[after], Entry{key, answers[i]})
		j.status.Reused++
	}
	return answers, missing
}

func (j *Journal) add(entries []Entry, after uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range entries {
		if j.status.Bytes+e.bytes() > MaxJournalBytes {
			j.status.Full = true
			return
		}
		e.Value = strings.Clone(e.Value) // it may share its memory with the rest of its batch
		j.used[after] = append(j.used[after], e)
		j.status.Bytes += e.bytes()
		j.status.Added++
	}
}

func (j *Journal) interrupt(function string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.status.Interrupted = function
}
