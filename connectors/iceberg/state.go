package iceberg

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/base"
)

// The table property with the state, and the properties of a snapshot that has an output.
const (
	stateProperty    = "sabot.state"
	writerProperty   = "sabot.writer"          // the tag of its writer
	outputProperty   = "sabot.output"          // its number
	previousProperty = "sabot.previous-output" // the number of the writer's output before it
)

// state is the record that all sinks of a table keep in it.
type state struct {
	Owners  []connectors.Owner `json:"owners,omitempty"`
	Retired []connectors.Owner `json:"retired,omitempty"` // earlier owners, which may no longer write
	Writers []*writer          `json:"writers,omitempty"`
}

// writer is one sink of one run.
type writer struct {
	Job      string            `json:"job"`
	Run      string            `json:"run"`
	Sink     string            `json:"sink"`
	Key      []string          `json:"key,omitempty"`      // of its last output
	KeyIDs   []int             `json:"key_ids,omitempty"`  // the sorted field IDs of Key
	Sequence int64             `json:"sequence,omitempty"` // of a snapshot that has all its rows; 0 if unknown
	Outputs  map[string]uint64 `json:"outputs"`            // the last number by range
	Rows     int64             `json:"rows,omitempty"`     // that it has appended
	Undone   [2]uint64         `json:"undone,omitzero"`    // the first and last output that a restore has made void
	Audit    audit             `json:"audit,omitzero"`     // as of its last output with a key
}

// tag identifies the writer in the names of its files.
func (w *writer) tag() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{w.Job, w.Run, w.Sink}))
	return hex.EncodeToString(sum[:6])
}

// has reports whether an output has been committed, or must never be.
func (w *writer) has(id connectors.OutputID) bool {
	last, ok := w.Outputs[id.Range]
	committed := ok && id.Number <= last
	undone := w.Undone[1] > 0 && w.Undone[0] <= id.Number && id.Number <= w.Undone[1]
	return committed || undone
}

func stateOf(t *lake.Table) (s *state, err error) {
	s = &state{}
	if text := t.Properties()[stateProperty]; text != "" {
		if err := json.Unmarshal([]byte(text), s); err != nil {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the table property %s: %w", stateProperty, err))
		}
	}
	return s, nil
}

// lastOutput returns the highest number of an output, or 0. w may be nil.
func (w *writer) lastOutput() (last uint64) {
	if w == nil {
		return 0
	}
	for _, number := range w.Outputs {
		last = max(last, number)
	}
	return last
}

// find returns a writer, or nil.
func (s *state) find(job, run, sink string) *writer {
	for _, w := range s.Writers {
		if w.Job == job && w.Run == run && w.Sink == sink {
			return w
		}
	}
	return nil
}

// writer returns the writer of an output, which it adds if necessary.
func (s *state) writer(id connectors.OutputID) *writer {
	if w := s.find(id.Job, id.Run, id.Sink); w != nil {
		return w
	}
	s.Writers = append(s.Writers, &writer{Job: id.Job, Run: id.Run, Sink: id.Sink, Outputs: map[string]uint64{}})
	return s.Writers[len(s.Writers)-1]
}

func isRun(job, run string) func(connectors.Owner) bool {
	return func(o connectors.Owner) bool { return o.Job == job && o.Run == run }
}

// mayPublish returns a permanent error if another run has taken the table over from that of id.
func (s *state) mayPublish(id connectors.OutputID) error {
	i := slices.IndexFunc(s.Owners, isRun(id.Job, id.Run))
	fenced := i >= 0 && s.Owners[i].Fenced
	retired := i < 0 && slices.ContainsFunc(s.Retired, isRun(id.Job, id.Run))
	if fenced || retired {
		return invalidf("another run has taken the table over from run %s of job %q: start the job again to see "+
			"your options", id.Run, id.Job)
	}
	return nil
}

// checkKey returns an error if the run has written the rows of a table by another key than the given one.
// They would be neither unique by the new key, nor replaced.
func (s *state) checkKey(env connectors.Env, key []string, ids []int) (err error) {
	for _, w := range s.Writers {
		switch {
		case w.Job != env.Job || w.Run != env.Run:
		case slices.Equal(w.KeyIDs, ids) && len(ids) > 0: // the job has taken up the new name of a column
			return nil
		case len(key) == 0 || slices.Equal(slices.Sorted(slices.Values(w.Key)), slices.Sorted(slices.Values(key))):
			return nil
		default:
			err = invalidf("its rows were written with the key %v, and %v would not replace them: write to a new "+
				"table, delete all rows, or start over with --fresh", w.Key, key)
		}
	}
	return err
}

// hasLostRows reports whether another engine has reset the table to a history without the last output of a
// writer, which may be nil.
func (w *writer) hasLostRows(ctx context.Context, t *lake.Table) (bool, error) {
	if w == nil || w.Sequence == 0 {
		return false, nil
	}
	return t.HasAbandoned(ctx, w.Sequence)
}

// commitOutput commits the change that an output makes, and records its number.
func (s *state) commitOutput(ctx context.Context, t *lake.Table, id connectors.OutputID, c lake.Change) error {
	w := s.writer(id)
	c.Summary = ice.Properties{
		writerProperty:   w.tag(),
		outputProperty:   strconv.FormatUint(id.Number, 10),
		previousProperty: strconv.FormatUint(w.Outputs[id.Range], 10),
	}
	w.Outputs[id.Range], w.Sequence = id.Number, t.NextSequence()
	return s.commit(ctx, t, c)
}

// commit commits a change together with the state.
func (s *state) commit(ctx context.Context, t *lake.Table, c lake.Change) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	c.Properties = ice.Properties{stateProperty: string(text)}
	return t.Commit(ctx, c)
}
