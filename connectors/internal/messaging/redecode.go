package messaging

import (
	"bytes"
	"encoding/json"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// saved is the connectors.BadRecord.Context of a message with metadata M.
type saved[M any] struct {
	Metadata  M    `json:"metadata"`
	Whole     bool `json:"whole,omitempty"` // the record is the whole message, and is unpacked again
	Tombstone bool `json:"tombstone,omitempty"`
}

// RejectMessage returns the dead letter of a whole message. The metadata must be encodable as JSON.
func RejectMessage(why *formats.Bad, message []byte, where string, metadata any) connectors.BadRecord {
	bad := why.Record(message, where)
	bad.Context, _ = json.Marshal(saved[any]{metadata, true, message == nil})
	return bad
}

// Reject is like RejectMessage for the record that Next has just returned.
func (u *Unpacker) Reject(why *formats.Bad, record []byte, where string, metadata any) connectors.BadRecord {
	if u.Taken == 1 && !u.more && bytes.Equal(record, u.message) {
		bad := RejectMessage(why, record, where, metadata)
		bad.Row = u.row
		return bad
	}
	bad := why.Record(record, u.Locate(where))
	bad.Row = u.row
	bad.Context, _ = json.Marshal(saved[any]{Metadata: metadata})
	if u.fragment {
		bad.Incomplete = connectors.Fragment
	}
	return bad
}

// Redecode returns a decoder for the results of Reject and RejectMessage, which calls decode for
// each of their records.
func Redecode[M any](u *Unpacker, decode func(*batch.Builder, []byte, M) error) connectors.RedecodeFunc {
	return func(to *batch.Builder, raw, encoded []byte) (err error) {
		var s saved[M]
		if json.Unmarshal(encoded, &s) != nil {
			return connectors.ErrNoContext
		}
		one := func(record []byte) error { return decode(to, record, s.Metadata) }
		if s.Tombstone {
			raw = nil
		}
		if !s.Whole {
			return one(raw)
		}
		for u.Reset(raw, 0); u.More() && err == nil; {
			_, err = u.Next(to, one)
		}
		return err
	}
}
