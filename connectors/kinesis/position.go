package kinesis

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// position is a place in a shard: "SEQUENCE/PART/START/UNTIL", with times in milliseconds.
type position struct {
	sequence string // of the last record that was read to its end; empty: none
	part     int    // number of messages that were read of the next record
	start    int64  // time from which on records are read if there is no sequence; 0: the beginning
	// until is the time up to which everything that has arrived is read, or 0. It shows whether
	// the stream may have removed records that the job has not read.
	until int64
}

func (p position) encode() connectors.Position {
	return connectors.Position(fmt.Sprintf("%s/%d/%d/%d", p.sequence, p.part, p.start, p.until))
}

func decodePosition(at connectors.Position) (p position, err error) {
	if at == "" {
		return p, nil
	}
	fields := strings.Split(string(at), "/")
	if len(fields) == 4 {
		p.sequence = fields[0]
		if p.part, err = strconv.Atoi(fields[1]); err == nil {
			p.start, err = strconv.ParseInt(fields[2], 10, 64)
		}
		if err == nil {
			p.until, err = strconv.ParseInt(fields[3], 10, 64)
		}
	}
	if len(fields) != 4 || err != nil {
		return p, sabot.WithKind(sabot.Corrupt, fmt.Errorf("invalid position %q of a Kinesis shard", at))
	}
	return p, nil
}

// iterator returns where Kinesis has to begin.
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
