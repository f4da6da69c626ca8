package kinesis

import (
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// position is encoded as "SEQUENCE/PART/START/UNTIL[/TAKEN]", with times in Unix milliseconds.
type position struct {
	sequence string // the last fully read record, or ""
	part     int    // messages already read from the next record
	taken    int    // rows and dead letters already read from the next message
	start    int64  // start time if there is no sequence; 0 is the trim horizon
	// until is the arrival time up to which all records were read, or 0. Comparing it with the
	// retention period detects data loss.
	until int64
}

func (p position) encode() connectors.Position {
	at := fmt.Sprintf("%s/%d/%d/%d", p.sequence, p.part, p.start, p.until)
	if p.taken > 0 {
		at += fmt.Sprintf("/%d", p.taken)
	}
	return connectors.Position(at)
}

func decodePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return p, nil
	}
	sequence, numbers, _ := strings.Cut(string(at), "/")
	p.sequence = sequence
	if strings.Count(numbers, "/") == 2 {
		numbers += "/0"
	}
	if _, err := fmt.Sscanf(numbers, "%d/%d/%d/%d\n", &p.part, &p.start, &p.until, &p.taken); err != nil {
		return p, sabot.WithKind(sabot.Corrupt, fmt.Errorf("invalid position %q of a Kinesis shard", at))
	}
	return p, nil
}

// iterator converts the position to shard iterator parameters.
func (p position) iterator() (kind types.ShardIteratorType, sequence *string, at *time.Time) {
	switch {
	case p.sequence != "":
		return types.ShardIteratorTypeAfterSequenceNumber, &p.sequence, nil
	case p.start != 0:
		t := time.UnixMilli(p.start)
		return types.ShardIteratorTypeAtTimestamp, nil, &t
	}
	return types.ShardIteratorTypeTrimHorizon, nil, nil
}
