package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// NewestKept returns the newest pin with a readable copy for which match returns true, or nil if
// there is none.
func NewestKept(root *pb.Root, match func(*pb.Pin) bool) *pb.Pin {
	for i := len(root.Pins) - 1; i >= 0; i-- {
		if p := root.Pins[i]; p.Written && p.Kind != pb.PinKind_CLONE && match(p) {
			return p
		}
	}
	return nil
}

// ReadKept returns a kept checkpoint by its name, id or number, as people write it, with its pin. The newest
// checkpoint has a number, but no pin. Without a match, the error is of kind Invalid and lists the checkpoints that
// the job keeps.
func (s Store) ReadKept(ctx context.Context, checkpoint string) (*pb.Root, *pb.Pin, error) {
	root, _, err := s.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	named := func(p *pb.Pin) bool {
		return p.Kind == pb.PinKind_SAVEPOINT && p.Name == checkpoint || p.Id == checkpoint
	}
	numbered := func(p *pb.Pin) bool { return strconv.FormatUint(p.Epoch, 10) == checkpoint }
	pin := cmp.Or(NewestKept(root, named), NewestKept(root, numbered))
	if pin != nil {
		root, err = s.ReadCopy(ctx, pin)
		return root, pin, err
	}
	if strconv.FormatUint(root.Epoch, 10) == checkpoint {
		return root, nil, nil
	}
	return nil, nil, base.WithKind(base.Invalid, fmt.Errorf("job %s does not keep checkpoint %q; %s", root.Job, checkpoint,
		DescribeKept(root)))
}

// DescribeKept lists the checkpoints that a job keeps besides the newest one, for error messages.
func DescribeKept(root *pb.Root) string {
	var all []string
	NewestKept(root, func(p *pb.Pin) bool {
		label := p.Id
		if p.Kind == pb.PinKind_SAVEPOINT {
			label = "savepoint " + p.Name
		}
		all = append(all, fmt.Sprintf("%d (%s)", p.Epoch, label))
		return false
	})
	if len(all) == 0 {
		return fmt.Sprintf("it keeps only its newest checkpoint, %d", root.Epoch)
	}
	return fmt.Sprintf("it keeps checkpoints %s and its newest, %d", strings.Join(all, ", "), root.Epoch)
}
