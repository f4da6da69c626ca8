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

// NewestKept returns the newest matching pin that has a readable copy, or nil.
func NewestKept(manifest *pb.Manifest, match func(*pb.Pin) bool) *pb.Pin {
	for i := len(manifest.Pins) - 1; i >= 0; i-- {
		if p := manifest.Pins[i]; p.Written && p.Kind != pb.PinKind_CLONE && match(p) {
			return p
		}
	}
	return nil
}

// ReadKept looks up a checkpoint by savepoint name, pin id or epoch. The pin is nil for an unpinned
// current checkpoint. If nothing matches, the Invalid error lists the available checkpoints.
func (s Store) ReadKept(ctx context.Context, checkpoint string) (*pb.Manifest, *pb.Pin, error) {
	manifest, _, err := s.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	named := func(p *pb.Pin) bool {
		return (p.Kind == pb.PinKind_SAVEPOINT && p.Name == checkpoint) || p.Id == checkpoint
	}
	numbered := func(p *pb.Pin) bool { return strconv.FormatUint(p.Epoch, 10) == checkpoint }
	pin := cmp.Or(NewestKept(manifest, named), NewestKept(manifest, numbered))
	if pin != nil {
		manifest, err = s.ReadCopy(ctx, pin)
		return manifest, pin, err
	}
	if strconv.FormatUint(manifest.Epoch, 10) == checkpoint {
		return manifest, nil, nil
	}
	return nil, nil, base.WithKind(base.Invalid, fmt.Errorf(
		"job %s does not keep checkpoint %q; %s", manifest.Job, checkpoint,
		DescribeKept(manifest)))
}

// DescribeKept lists the checkpoints that a job keeps besides the newest one, for error messages.
func DescribeKept(manifest *pb.Manifest) string {
	var all []string
	NewestKept(manifest, func(p *pb.Pin) bool {
		label := p.Id
		if p.Kind == pb.PinKind_SAVEPOINT {
			label = "savepoint " + p.Name
		}
		all = append(all, fmt.Sprintf("%d (%s)", p.Epoch, label))
		return false
	})
	if len(all) == 0 {
		return fmt.Sprintf("it keeps only its newest checkpoint, %d", manifest.Epoch)
	}
	return fmt.Sprintf("it keeps checkpoints %s and its newest, %d", strings.Join(all, ", "), manifest.Epoch)
}
