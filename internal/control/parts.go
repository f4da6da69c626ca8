package control

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

const (
	// partBytes is the size above which a message from a worker is sent in parts.
	partBytes = 512 << 10
	// maxReceive is the maximum size of a single message to the coordinator. gRPC reads a message
	// completely before passing it on, so each stream of a client can make the coordinator allocate
	// this much.
	maxReceive = 2 * partBytes
	// maxStreams is the maximum number of concurrent calls of a connection. A worker has two.
	maxStreams = 16
)

// sendParts sends a message, in parts if it is large.
func sendParts(send func(*pb.FromWorker) error, m *pb.FromWorker) error {
	if proto.Size(m) <= partBytes {
		return send(m)
	}
	body, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode a message: %w", err)
	}
	if len(body) > maxMessage {
		return fmt.Errorf("a message has %d bytes, but a coordinator accepts at most %d", len(body), maxMessage)
	}
	for len(body) > 0 {
		n := min(partBytes, len(body))
		part := &pb.Part{Body: body[:n], Last: n == len(body)}
		if err := send(&pb.FromWorker{Message: &pb.FromWorker_Part{Part: part}}); err != nil {
			return err
		}
		body = body[n:]
	}
	return nil
}

// recvParts receives a message and reassembles it if it was sent in parts.
func recvParts(recv func() (*pb.FromWorker, error)) (*pb.FromWorker, error) {
	var body []byte
	for {
		m, err := recv()
		if err != nil {
			return nil, err
		}
		part := m.GetPart()
		switch {
		case part == nil && body == nil:
			return m, nil
		case part == nil:
			return nil, status.Error(codes.InvalidArgument, "received a message between the parts of another one")
		// gRPC limits only the size of each part, so the total needs its own bound.
		case len(body)+len(part.Body) > maxMessage:
			return nil, status.Errorf(
				codes.ResourceExhausted, "the parts of a message exceed %d bytes in total", maxMessage)
		}
		body = append(body, part.Body...)
		if !part.Last {
			continue
		}
		whole := &pb.FromWorker{}
		if err := proto.Unmarshal(body, whole); err != nil || whole.GetPart() != nil {
			return nil, status.Error(
				codes.InvalidArgument,
				errors.Join(errors.New("cannot decode a message that was sent in parts"), err).Error())
		}
		return whole, nil
	}
}
