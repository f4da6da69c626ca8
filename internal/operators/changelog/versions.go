package changelog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// versionColumn holds the encoded connectors.ChangeVersion of a key's last change, followed by the
// key's history. It outlives a deleted row, so that a redelivered insert cannot bring the row back.
var versionColumn = arrow.Field{Name: ":version", Type: types.Binary}

// normalizedVersion is the index of versionColumn in a table that has it.
const normalizedVersion = 1

// versions lets normalize skip redelivered changes. Each key is a last-writer-wins register.
type versions struct {
	keys       *objstate.KeyRows
	truncated  connectors.Truncations
	truncating []connectors.ChangeVersion // the truncations that the current scan applies
	scratch    []byte                     // backs the result of stored
	encoded    []byte
}

// history has a digest of each of a key's recent changes, from oldest to newest. It proves that an event
// is a replay even though it was emitted after the key's last change.
type history []byte

const (
	digestSize = 4
	maxHistory = 32 * digestSize
)

func (h history) has(digest [digestSize]byte) bool {
	for ; len(h) >= digestSize; h = h[digestSize:] {
		if [digestSize]byte(h) == digest {
			return true
		}
	}
	return false
}

// digestOf returns a digest of the fields that a replay repeats.
func (s *versions) digestOf(v connectors.ChangeVersion) (digest [digestSize]byte) {
	v.Flags, v.Emitted = 0, 0
	s.encoded = v.Append(s.encoded[:0])
	binary.LittleEndian.PutUint32(digest[:], crc32.ChecksumIEEE(s.encoded))
	return digest
}

// stored returns a key's last version, and its history, which is valid until the next call.
func (s *versions) stored(slot uint32) (connectors.ChangeVersion, history) {
	s.scratch = append(s.scratch[:0], s.keys.Cols[normalizedVersion].Strings[slot]...)
	if len(s.scratch) == 0 { // a new key
		return connectors.ChangeVersion{}, s.scratch
	}
	return connectors.ParseChangeVersion(s.scratch)
}

// hasPosition reports whether a key's last version has a position.
func (s *versions) hasPosition(slot uint32) bool {
	v, _ := s.stored(slot)
	return v.HasPosition()
}

// admit reports whether a change applies to its key, and if so stores its version. It counts the stale
// changes in out.
func (s *versions) admit(slot uint32, op string, encoded []byte, out operator.Collector) bool {
	v, _ := connectors.ParseChangeVersion(encoded)
	last, seen := s.stored(slot)
	// A truncation forgets which keys were deleted, so any of them may have been.
	wasDeleted := last.Flags&connectors.WasDeleted != 0 || len(s.truncated) > 0
	if v.Flags&connectors.Redundant != 0 && wasDeleted {
		return false
	}
	if s.truncated.Follow(v) {
		out.CountStale(1)
		return false
	}
	stale := v.Precedes(last) || (v.SeemsOlder(last) && seen.has(s.digestOf(v)))
	if stale {
		out.CountStale(1)
		v = last // a stale delete still marks the key, because its tombstone follows
	}
	if op == connectors.OpDelete {
		if !v.HasPosition() {
			return true // the stored version remains the best lower bound
		}
		v.Flags |= connectors.WasDeleted
	}
	v.Flags |= last.Flags & connectors.WasDeleted
	if v != last {
		s.store(slot, v, seen)
	}
	return !stale
}

// store writes a key's version, and adds it to the key's history.
func (s *versions) store(slot uint32, v connectors.ChangeVersion, seen history) {
	if v.HasPosition() && v.Emitted != 0 { // other events never need the proof
		if digest := s.digestOf(v); !seen.has(digest) {
			seen = append(seen, digest[:]...)
		}
	}
	s.encoded = append(v.Append(s.encoded[:0]), seen[max(0, len(seen)-maxHistory):]...)
	s.keys.Touch(slot)
	column := &s.keys.Cols[normalizedVersion]
	column.SetRow(slot, append(column.AllocRow(len(s.encoded))[:0], s.encoded...))
}

// beginTruncation adds a truncation to the current scan. Other splits may be ahead of it or behind
// it, so the scan spares newer rows, and admit refuses older changes from now on.
func (s *versions) beginTruncation(encoded []byte) {
	v, _ := connectors.ParseChangeVersion(encoded)
	if s.truncated.Has(v) {
		v.Flags |= connectors.Replayed
	}
	s.truncating = append(s.truncating, v)
	s.truncated, _ = s.truncated.With(encoded)
}

// survives reports whether the current scan must keep a key.
func (s *versions) survives(slot uint32) bool {
	v, _ := s.stored(slot)
	return !slices.ContainsFunc(s.truncating, func(t connectors.ChangeVersion) bool { return !v.Survives(t) })
}
