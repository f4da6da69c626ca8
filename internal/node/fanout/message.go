package fanout

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// maxInline is the size up to which messages travel inside a request or a reply. In base64, that
// stays below Lambda's limit of 6 MB.
const maxInline = 4 << 20

// event is the JSON payload of a task. Its only key distinguishes it from other Lambda events.
type event struct {
	Task *request `json:"sabot_task"`
}

// IsTask reports whether a function's event is a request for Serve.
func IsTask(payload []byte) bool { return bytes.HasPrefix(payload, []byte(`{"sabot_task":`)) }

// request asks a task for its part of a checkpoint. Its messages are of type pb.ToWorker: the
// assignment, any compactions, the snapshot request, and then the notices.
type request struct {
	messages
	limits
	Timeout  time.Duration // when the caller stops waiting for the reply
	Barriers int           // the number of its stages for whose barriers other tasks wait
}

// limits end the reading of a source task, whichever comes first.
type limits struct {
	Read time.Duration
	Rows int64
	// MemoryShare is the fraction of its memory that the task may send to other tasks. It replaces
	// flow control, because the readers have not started yet.
	MemoryShare float64
}

// reply is the result of a task. Its messages are of type pb.FromWorker, and end with the report.
type reply struct {
	messages
	CaughtUp  bool   `json:",omitempty"` // the task has read all available input
	Error     string `json:",omitempty"`
	Exhausted bool   `json:",omitempty"` // the error is a lack of memory or time
}

// messages holds length-delimited protobuf messages, or the key of the object that holds them.
type messages struct {
	Inline []byte `json:",omitempty"`
	Object string `json:",omitempty"`
}

// encode serializes messages. If they are too large, it stores them under the name of a shuffle
// object, so that they are collected with the manifest's generation.
func encode[M proto.Message](ctx context.Context, s *checkpoint.Store, of *pb.Manifest, all []M) (messages, error) {
	var body bytes.Buffer
	for _, m := range all {
		if _, err := protodelim.MarshalTo(&body, m); err != nil {
			return messages{}, err
		}
	}
	if body.Len() <= maxInline {
		return messages{Inline: body.Bytes()}, nil
	}
	key := s.Paths.Shuffle(of.Term, of.Generation, s.Clock.Random(8))
	return messages{Object: key}, s.Bucket.Put(ctx, key, body.Bytes())
}

// decode is the inverse of encode.
func decode[T any, M interface {
	*T
	proto.Message
}](ctx context.Context, s *checkpoint.Store, from messages) (all []M, err error) {
	body := from.Inline
	if from.Object != "" {
		if body, _, err = s.Bucket.Get(ctx, from.Object); err != nil {
			return nil, fmt.Errorf("read the messages in %s: %w", from.Object, err)
		}
	}
	for r := bytes.NewReader(body); r.Len() > 0; {
		m := M(new(T))
		if err := (protodelim.UnmarshalOptions{MaxSize: int64(len(body))}).UnmarshalFrom(r, m); err != nil {
			return nil, fmt.Errorf("decode a message: %w", err)
		}
		all = append(all, m)
	}
	return all, nil
}

// marshal returns the JSON of an event or a reply, which have no fields that could fail.
func marshal(v any) []byte {
	text, _ := json.Marshal(v)
	return text
}
