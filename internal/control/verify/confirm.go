package verify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors/rowhash"
)

const (
	// quietRounds is the number of times that the job must catch up without writing a row that
	// differs.
	quietRounds = 2
	// maxRounds bounds the wait for a row that keeps changing.
	maxRounds = 4
	// samplesPerRound is the number of times that the source is asked for a row with a key. It may
	// alternate between two states so fast that the sink, which merges changes, never writes it.
	samplesPerRound = 3
	// watchSamples is the number of further samples before a row without a version is reported.
	// They read at most watchRows rows in all.
	watchSamples = 40
	watchRows    = 200_000
	// maxValues bounds the values of all candidates that are confirmed at the same time.
	maxValues = 500_000
	// maxDetails is the number of differences that are described.
	maxDetails = 100
)

// findings are the results of a comparison.
type findings struct {
	rows, fetched     int64 // at the source
	read, longestScan int64 // rows from the destination: in all scans, and in one
	differing         []*candidate
	keyTypes          []arrow.DataType // of their keys
	details           []Difference
	changing          int
	needsCopy         bool // a repair by key would not do
	isTruncated       bool
	staleInputs       []string      // the sources of a view's tables, if the job's own result is wrong
	stopped           *stoppedError // why the differences are not confirmed; may be nil
}

// stoppedError means that the job cannot be asked to catch up.
type stoppedError struct{ error }

// history has the observations of a candidate during its confirmation.
type history struct {
	source, destination *sighting // the latest
	samples             []content // of the source, without duplicates
	quiet               int       // rounds since the destination has last changed
	steady              int       // rounds since the source has last changed
	writes              int       // rounds in which the destination has changed
}

// suspect adds a candidate, and confirms the pending candidates if there are enough.
func (c *comparison) suspect(ctx context.Context, x *candidate) error {
	c.pending = append(c.pending, x)
	if len(c.pending) < min(c.candidates, maxValues/len(c.table.Columns)) {
		return nil
	}
	return c.confirmPending(ctx)
}

// confirmPending decides which of the pending candidates differ.
func (c *comparison) confirmPending(ctx context.Context) error {
	histories := map[string]*history{}
	for _, x := range c.differing { // a row is found twice if the two sides disagree on its locator
		histories[x.id] = nil
	}
	open := slices.DeleteFunc(c.pending, func(x *candidate) bool {
		_, isKnown := histories[x.id]
		if !isKnown {
			histories[x.id] = &history{}
		}
		return isKnown
	})
	c.pending = nil
	for round := 0; len(open) > 0; round++ {
		if err := c.observe(ctx, open, histories); err != nil {
			return err
		}
		if err := c.watch(ctx, open, histories); err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(x *candidate) bool { return c.decide(x, histories[x.id], round) })
		if len(open) > 0 && c.stopped == nil {
			if err := c.catchUp(ctx); err != nil && !errors.As(err, &c.stopped) {
				return err
			}
		}
		if c.stopped != nil {
			for _, x := range open {
				c.report(x, histories[x.id])
			}
			break
		}
	}
	if len(c.differing) > c.differences {
		return errEnough
	}
	return nil
}

// observe reads the candidates from the destination, and then from the source.
func (c *comparison) observe(ctx context.Context, open []*candidate, histories map[string]*history) error {
	published := newSightings(open)
	if err := c.scan(ctx, c.rangesOf(open), c.collect(published)); err != nil {
		return err
	}
	for id, now := range published {
		h := histories[id]
		if was := h.destination; was != nil && was.content == now.content && was.version == now.version {
			h.quiet++
		} else if was != nil {
			h.quiet, h.writes = 0, h.writes+1
		}
		h.destination, h.steady = now, h.steady+1
	}
	samples := samplesPerRound
	if len(c.table.Key) == 0 { // each one reads the whole table
		samples = 1
	}
	for ; samples > 0 && len(open) > 0; samples-- {
		if err := c.sample(ctx, open, histories); err != nil {
			return err
		}
		open = slices.DeleteFunc(slices.Clone(open), func(x *candidate) bool { return histories[x.id].hasAgreed() })
	}
	return nil
}

// watch takes further samples of the candidates that are about to be reported without the evidence
// of a version. An application may keep inserting and deleting the same row, as in a table of
// locks, and a few samples could all miss the state that the job has published.
func (c *comparison) watch(ctx context.Context, open []*candidate, histories map[string]*history) error {
	isSettled := func(x *candidate) bool {
		h := histories[x.id]
		return c.hasVersion(h) || !c.differs(h)
	}
	open = slices.Clone(open)
	for i, read := 0, int64(0); i < watchSamples; i++ {
		open = slices.DeleteFunc(open, isSettled)
		read += int64(len(open))
		if len(c.table.Key) == 0 { // each sample reads the whole table
			read += c.rows
		}
		if len(open) == 0 || read > watchRows {
			break
		}
		// Equal pauses could stay in step with the application.
		if err := c.sleep(ctx, time.Duration(i)*time.Millisecond); errors.Is(err, errSteady) {
			break
		} else if err != nil {
			return err
		}
		if err := c.sample(ctx, open, histories); err != nil {
			return err
		}
	}
	return nil
}

// sample reads the candidates from the source, and adds that to their histories.
func (c *comparison) sample(ctx context.Context, open []*candidate, histories map[string]*history) error {
	current := newSightings(open)
	if err := c.lookUp(ctx, open, c.collect(current)); err != nil {
		return err
	}
	if err := c.refetch(ctx, open, current); err != nil {
		return err
	}
	for id, now := range current {
		h := histories[id]
		if h.source == nil || h.source.content != now.content {
			h.steady = 0
		}
		h.source = now
		if !slices.Contains(h.samples, now.content) {
			h.samples = append(h.samples, now.content)
		}
	}
	return nil
}

// refetch corrects the sightings that have fewer rows than the source has returned before. Those
// rows may have been deleted. But a lookup also misses a key that Sabot cannot represent, or cannot
// tell from another, and the source would then seem to agree with a destination that lacks the row.
func (c *comparison) refetch(ctx context.Context, open []*candidate, current sightings) error {
	missed := map[*rowhash.Selection][]*candidate{}
	for _, x := range open {
		if current[x.id].copies < x.fetched.copies {
			missed[x.fetched.selection] = append(missed[x.fetched.selection], x)
		} else { // a lookup finds this key, so a later miss is a delete
			x.fetched = origin{}
		}
	}
	for selection, some := range missed {
		found := newSightings(some)
		if err := c.source.Rows(ctx, *selection, c.collect(found)); err != nil {
			return err
		}
		for _, x := range some {
			current[x.id] = found[x.id]
			x.fetched.copies = found[x.id].copies
		}
	}
	return nil
}

// hasAgreed reports whether the destination has a state that the source has had.
func (h *history) hasAgreed() bool { return slices.Contains(h.samples, h.destination.content) }

// lookUp visits the rows that the source has for the candidates.
func (c *comparison) lookUp(ctx context.Context, all []*candidate, visit rowhash.Visitor) error {
	if len(c.table.Key) == 0 {
		s := rowhash.Selection{Bits: rowhash.HashBits}
		for _, x := range all {
			s.Prefixes = append(s.Prefixes, x.locator)
		}
		return c.source.Rows(ctx, s, visit)
	}
	var keys []rowhash.Row
	for _, x := range all {
		if x.key != nil {
			keys = append(keys, x.key)
		}
	}
	// Under a collation, several of the keys may find the same row.
	seen := map[string]bool{}
	return c.source.Lookup(ctx, keys, func(row rowhash.Row, version uint64) error {
		id := c.idOf(row)
		if seen[id] {
			return nil
		}
		seen[id] = true
		return visit(row, version)
	})
}

// hasVersion reports whether the destination would reveal a write of a candidate. An insert and its
// delete may cancel out, and leave no version behind.
func (c *comparison) hasVersion(h *history) bool {
	return len(c.table.Key) > 0 && h.destination.copies > 0
}

// differs reports whether no write explains why the two sides disagree on a candidate.
func (c *comparison) differs(h *history) bool {
	return !h.hasAgreed() && h.quiet >= quietRounds && (c.hasVersion(h) || h.steady >= quietRounds)
}

// decide records the fate of a candidate after a round. It reports false if that is still open.
func (c *comparison) decide(x *candidate, h *history, round int) bool {
	switch {
	case h.hasAgreed(): // the destination was only behind
	case c.differs(h):
		c.report(x, h)
	case round == maxRounds || h.writes > maxRounds-quietRounds:
		c.changing++
	default:
		return false
	}
	return true
}

func (c *comparison) report(x *candidate, h *history) {
	c.differing = append(c.differing, x)
	c.needsCopy = c.needsCopy || x.key == nil || h.destination.copies > 1
	if len(c.details) < maxDetails {
		c.details = append(c.details, describe(c.table, h.source, h.destination))
	}
}
