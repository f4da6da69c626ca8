package kafka

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// position encodes the next offset and the previous record's leader epoch, or -1 if unknown.
func position(offset int64, epoch int32) connectors.Position {
	return connectors.Position(strconv.FormatInt(offset, 10) + "/" + strconv.FormatInt(int64(epoch), 10))
}

// parsePosition is the inverse of position. If the next record is partly read, a third number counts
// the rows and dead letters that were taken from it.
func parsePosition(at connectors.Position) (offset int64, epoch int32, taken int, err error) {
	if at == "" {
		return 0, -1, 0, nil
	}
	text := string(at)
	if strings.Count(text, "/") == 1 {
		text += "/0"
	}
	if _, err := fmt.Sscanf(text, "%d/%d/%d\n", &offset, &epoch, &taken); err != nil || offset < 0 {
		return 0, 0, 0, sabot.WithKind(sabot.Corrupt, fmt.Errorf("invalid position %q of a Kafka partition", at))
	}
	return offset, epoch, taken, nil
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
