package changelog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstate"
)

// versionColumn holds the encoded connectors.ChangeVersion of a key's last change. It outlives a
// deleted row, so that a redelivered insert cannot bring the row back.
var versionColumn = arrow.Field{Name: ":version", Type: types.Binary}

// normalizedVersion is the index of versionColumn in a table that has it.
const normalizedVersion = 1

// versions lets normalize skip redelivered changes. Each key is a last-writer-wins register.
type versions struct {
	keys       *objstate.Keys
	truncated  connectors.Truncations
	truncating []connectors.ChangeVersion // the truncations that the current scan applies
	scratch    []byte
}

func (s *versions) stored(slot uint32) connectors.ChangeVersion {
	s.scratch = append(s.scratch[:0], s.keys.Cols[normalizedVersion].Strings[slot]...)
	v, _ := connectors.ParseChangeVersion(s.scratch)
	return v
}

// admit reports whether a change applies to its key, and if so stores its version.
func (s *versions) admit(slot uint32, op string, encoded []byte) bool {
	v, _ := connectors.ParseChangeVersion(encoded)
	last := s.stored(slot)
	// A truncation forgets which keys were deleted, so any of them may have been.
	wasDeleted := last.Flags&connectors.WasDeleted != 0 || len(s.truncated) > 0
	if s.truncated.Follow(v) || (v.Flags&connectors.Redundant != 0 && wasDeleted) {
		return false
	}
	stale := v.Precedes(last)
	if stale {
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
		s.keys.TouchOne(slot)
		s.scratch = v.Append(s.scratch[:0])
		s.keys.Cols[normalizedVersion].Strings[slot] = string(s.scratch)
	}
	return !stale
}

// beginTruncation adds a truncation to the current scan. Other splits may be ahead of it or behind
// it, so the scan spares newer rows, and admit refuses older changes from now on.
func (s *versions) beginTruncation(encoded []byte) {
	v, _ := connectors.ParseChangeVersion(encoded)
	s.truncating = append(s.truncating, v)
	s.truncated, _ = s.truncated.With(encoded)
}

// survives reports whether the current scan must keep a key.
func (s *versions) survives(slot uint32) bool {
	v := s.stored(slot)
	return !slices.ContainsFunc(s.truncating, func(t connectors.ChangeVersion) bool { return !v.Survives(t) })
}
