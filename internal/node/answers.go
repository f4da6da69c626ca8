package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/objstore"
)

// answerStore passes the uncommitted answers of external functions from one invocation to the next, so
// that the calls of one checkpoint may take several.
//
// Keeping the unanswered rows in state instead would have to hold back watermarks, flushes and the
// end of input in all later operators.
type answerStore struct {
	host    *host
	journal *udf.Journal
	exists  bool // the object has been found, even if it was of no use
	misses  int  // as loaded; see savedAnswers
}

// savedAnswers is stored as a gob, after its SHA-256.
type savedAnswers struct {
	Run     string
	Epoch   uint64
	Entries []udf.Entry
	Misses  int // consecutive invocations that have reused less than a quarter of the entries
}

// maxMisses is the value of savedAnswers.Misses at which an invocation fails. A single miss proves
// nothing, because each replay may begin with the rows of another lane.
const maxMisses = 5

func newAnswerStore(h *host, journal *udf.Journal) *answerStore {
	s := &answerStore{host: h, journal: journal}
	journal.Load = s.load
	return s
}

func (s *answerStore) load(ctx context.Context, run string, epoch uint64) ([]udf.Entry, error) {
	store := s.host.store
	body, _, err := store.Bucket.Get(ctx, store.Paths.Answers())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the saved answers of functions: %w", err)
	}
	s.exists = true
	var saved savedAnswers
	intact := len(body) >= sha256.Size && sha256.Sum256(body[sha256.Size:]) == [sha256.Size]byte(body)
	if !intact || gob.NewDecoder(bytes.NewReader(body[sha256.Size:])).Decode(&saved) != nil {
		s.host.Log.Warn("ignoring a damaged object", "key", store.Paths.Answers())
		return nil, nil
	}
	if saved.Run != run || saved.Epoch != epoch {
		return nil, nil
	}
	s.misses = saved.Misses
	return saved.Entries, nil
}

func (s *answerStore) save(ctx context.Context, saved savedAnswers) error {
	store := s.host.store
	if len(saved.Entries) == 0 {
		if !s.exists {
			return nil
		}
		return store.Bucket.Delete(ctx, store.Paths.Answers())
	}
	body := bytes.NewBuffer(make([]byte, sha256.Size))
	if err := gob.NewEncoder(body).Encode(saved); err != nil {
		return err
	}
	digest := sha256.Sum256(body.Bytes()[sha256.Size:])
	copy(body.Bytes(), digest[:])
	return store.Bucket.Put(ctx, store.Paths.Answers(), body.Bytes())
}

// finish saves the answers of a run that has ended with runErr, and returns the invocation's error.
func (s *answerStore) finish(ctx context.Context, outcome Outcome, runErr error) error {
	if errors.Is(runErr, ErrAborted) || base.KindOf(runErr) == base.Fenced {
		return runErr
	}
	s.journal.Commit(outcome.Manifest.GetEpoch()) // the lanes may have stopped before they learned of it
	status, timedOut := s.journal.Status(), errors.Is(runErr, ErrDeadline)
	saved := savedAnswers{Run: status.Run, Epoch: status.Epoch}
	if !status.Committed && 4*status.Reused < status.Loaded {
		saved.Misses = s.misses + 1
	}
	// Any other error may be due to an answer, and would then recur after the service has been repaired.
	if timedOut || base.KindOf(runErr) == base.Retry {
		saved.Entries = s.journal.Entries()
	}
	err := s.save(ctx, saved)
	if err != nil {
		s.host.Log.Warn("could not save the answers of functions", "error", err)
	}
	// After a final checkpoint, the error is not wrapped, and only calls behind its barrier were canceled.
	stoppedCleanly := runErr == ErrDeadline && status.Committed
	if !timedOut || stoppedCleanly || status.Interrupted == "" {
		return runErr
	}
	if why := whyStuck(status, saved.Misses, err); why != "" {
		return base.WithKind(base.Retry, fmt.Errorf("function %s: the calls of one checkpoint take longer than an "+
			"invocation, and %s; raise the invocation's timeout or the function's concurrency, or run the job once "+
			"with --until-idle on your own machine, with the same bucket", status.Interrupted, why))
	}
	if err != nil {
		return runErr
	}
	text := fmt.Sprintf("The checkpoint is waiting for function %s. The next invocation continues with %d saved answers.",
		status.Interrupted, len(saved.Entries))
	s.host.Notice(text)
	return fmt.Errorf("%w\n%s", runErr, text)
}

// whyStuck says why the next invocation will get no further than this one, or returns "".
func whyStuck(s udf.JournalStatus, misses int, saveErr error) string {
	switch {
	case s.Committed:
		return ""
	case saveErr != nil:
		return "their answers could not be saved: " + saveErr.Error()
	case s.Full:
		return fmt.Sprintf("their answers exceed the %d MiB that can be saved", udf.MaxJournalBytes>>20)
	case s.Added == 0:
		return "no call has completed"
	case misses >= maxMisses:
		return fmt.Sprintf("only %d of %d saved answers were of use, so the arguments seem to keep changing",
			s.Reused, s.Loaded)
	}
	return ""
}
