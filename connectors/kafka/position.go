package kafka

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// cursor is a decoded position. Its text is OFFSET/EPOCH, followed by the parts that are set:
//
//	1200/7/3@1199:1740830400000:5be0cd19#9f3c01aa<1500
type cursor struct {
	offset int64   // of the next record
	epoch  int32   // leader epoch of the previous record; -1: unknown
	taken  int     // rows and dead letters already read from the next record
	last   witness // the last record read
	layout layout  // of the source when the split was listed; 0: unknown

	backlogEnd int64 // see hiddenBacklogs; 0: there is none, or the reader has reached it
}

// position encodes the next offset and the previous record's leader epoch, or -1 if unknown.
func position(offset int64, epoch int32) connectors.Position {
	return cursor{offset: offset, epoch: epoch}.position()
}

func (c cursor) position() connectors.Position {
	text := fmt.Appendf(nil, "%d/%d", c.offset, c.epoch)
	if c.taken > 0 {
		text = fmt.Appendf(text, "/%d", c.taken)
	}
	if c.last != (witness{}) {
		text = fmt.Appendf(text, "@%d:%d:%x", c.last.offset, c.last.millis, c.last.digest)
	}
	if c.layout != 0 {
		text = fmt.Appendf(text, "#%x", c.layout)
	}
	if c.backlogEnd > 0 {
		text = fmt.Appendf(text, "<%d", c.backlogEnd)
	}
	return connectors.Position(text)
}

// parsePosition is the inverse of cursor.position.
func parsePosition(at connectors.Position) (c cursor, err error) {
	if at == "" {
		return cursor{epoch: -1}, nil
	}
	text, backlogEnd, hasBacklogEnd := strings.Cut(string(at), "<")
	text, layout, hasLayout := strings.Cut(text, "#")
	text, last, hasLast := strings.Cut(text, "@")
	if strings.Count(text, "/") == 1 {
		text += "/0"
	}
	_, err = fmt.Sscanf(text, "%d/%d/%d\n", &c.offset, &c.epoch, &c.taken)
	if err == nil && hasLast {
		_, err = fmt.Sscanf(last, "%d:%d:%x\n", &c.last.offset, &c.last.millis, &c.last.digest)
	}
	if err == nil && hasLayout {
		_, err = fmt.Sscanf(layout, "%x\n", &c.layout)
	}
	if err == nil && hasBacklogEnd {
		_, err = fmt.Sscanf(backlogEnd, "%d\n", &c.backlogEnd)
	}
	if err != nil || c.offset < 0 {
		return c, sabot.WithKind(sabot.Corrupt, fmt.Errorf("invalid position %q of a Kafka partition", at))
	}
	return c, nil
}

// versionOf formats a topic id as Kafka's tools do. Recreating a topic changes its id.
func versionOf(id [16]byte) string {
	if id == ([16]byte{}) {
		return "" // the brokers are older than version 2.8
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// idOf is the inverse of versionOf.
func idOf(version string) (id [16]byte) {
	if b, err := base64.RawURLEncoding.DecodeString(version); err == nil {
		copy(id[:], b)
	}
	return id
}

// witness is a record that the job has read. Its timestamp, key and value survive compaction and
// recompression. The zero value is no record.
type witness struct {
	offset int64
	millis int64
	digest uint32 // of the key and the value; never 0, so that no witness is the zero value
}

// layout is a checksum of the partitions of a source's topics.
type layout uint32
