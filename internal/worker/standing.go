package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// A refusal stands once its dead letter is durable, even if the destination is repaired before the
// next attempt. A replay would otherwise repeat a row that the next attempt has published. We cannot
// delete the letter instead, because the attempt that wrote it may have been committed.

// rowPosition formats the position of a refused row from its index and its output's id.
const rowPosition = "row %d of output %s"

// standing holds the refusals of earlier attempts in ascending order. Row is an index into the output.
type standing []connectors.Refusal

// loadStanding reads the dead letters that earlier attempts have written for the filter's output.
func (s *rejectFilter) loadStanding(ctx context.Context) error {
	// The letters of a sink with a key are never replayed. A sink that rejects rows outside of a
	// transaction may repeat rows anyway, and needs the same rows in every attempt.
	if len(s.caps.Key) > 0 || (s.caps.Rejects && !s.caps.Transactional) {
		return nil
	}
	bucket, prefix := s.storage.bucket, s.storage.paths.RefusedOf(s.run, s.id.Sink, s.lettersRange(), s.id.Number)
	for o, err := range bucket.List(ctx, prefix) {
		if err != nil {
			return fmt.Errorf("list its dead letters: %w", err)
		}
		lines, _, err := bucket.Get(ctx, o.Key)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a lifecycle rule may expire letters
			return fmt.Errorf("read its dead letters: %w", err)
		}
		s.standing = appendRefusals(s.standing, lines)
	}
	s.standing = ascending(s.standing)
	return nil
}

// appendRefusals skips damaged lines, as a replay does.
func appendRefusals(to standing, lines []byte) standing {
	for line := range bytes.Lines(lines) {
		l, err := deadletter.Parse(line)
		r := connectors.Refusal{Reason: l.Reason}
		if err == nil {
			_, err = fmt.Sscanf(l.Position, rowPosition, &r.Row, new(string))
		}
		if err == nil {
			to = append(to, r)
		}
	}
	return to
}

// ascending sorts refusals in place, and keeps the first of each row.
func ascending(all []connectors.Refusal) []connectors.Refusal {
	slices.SortStableFunc(all, func(a, b connectors.Refusal) int { return cmp.Compare(a.Row, b.Row) })
	return slices.CompactFunc(all, func(a, b connectors.Refusal) bool { return a.Row == b.Row })
}

// before counts the refusals of the rows before an index.
func (s standing) before(row int) int {
	n, _ := slices.BinarySearchFunc(s, row, func(r connectors.Refusal, row int) int { return cmp.Compare(r.Row, row) })
	return n
}

// addTo returns the refusals of a batch of n rows at an offset, including those that stand.
func (s standing) addTo(refused []connectors.Refusal, offset, n int) []connectors.Refusal {
	within := slices.Clone(s[s.before(offset):s.before(offset+n)])
	if len(within) == 0 {
		return refused
	}
	for i := range within {
		within[i].Row -= offset
	}
	return ascending(append(within, refused...))
}

// indexOf converts the index of a row among those that the sink got to its index in the output.
func (s standing) indexOf(delivered int) int {
	for _, r := range s {
		if r.Row > delivered {
			break
		}
		delivered++
	}
	return delivered
}
