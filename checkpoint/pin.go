package checkpoint

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// maxPins is the maximum number of pins of a root. Each one lists its objects, so they make every
// commit larger.
const maxPins = 200

// CheckPinName returns an Invalid error unless name is a valid name of a savepoint. The rules are
// those of CheckName.
func CheckPinName(name string) error {
	if err := CheckName(name); err != nil {
		return base.WithKind(base.Invalid, fmt.Errorf("savepoint name: %w", err))
	}
	return nil
}

// maxPinID is the maximum length of a pin's id.
const maxPinID = 64

// CheckPinID returns an Invalid error unless id is a valid id of a pin: at most 64 lower-case
// letters and digits.
func CheckPinID(id string) error {
	ok := id != "" && len(id) <= maxPinID
	for _, c := range []byte(id) {
		ok = ok && (c >= 'a' && c <= 'z' || c >= '0' && c <= '9')
	}
	if !ok {
		return base.WithKind(base.Invalid, fmt.Errorf(
			"savepoint id %.80q: it must be 1 to %d lower-case letters and digits", id, maxPinID))
	}
	return nil
}

// PinOf returns the pin of root with an id, or nil if there is none.
func PinOf(root *pb.Root, id string) *pb.Pin {
	for _, p := range root.Pins {
		if p.Id == id {
			return p
		}
	}
	return nil
}

// FindPin returns the savepoint with a name, or the pin of any kind with an id. If there is none,
// the error is Invalid.
func FindPin(root *pb.Root, nameOrID string) (*pb.Pin, error) {
	for _, p := range root.Pins {
		if p.Kind == pb.PinKind_SAVEPOINT && p.Name == nameOrID || p.Id == nameOrID {
			return p, nil
		}
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf(
		"job %s has no savepoint %q; sabot savepoint ls lists what there is", root.Job, nameOrID))
}

// AddPin adds a pin to root, which is being prepared, that keeps every object that root names. id
// must be new. Savepoints must have distinct names, and so must clones. Once root is committed, the
// caller writes its copy, and then commits a root with MarkWritten.
func AddPin(root *pb.Root, kind pb.PinKind, id, name string, now time.Time) (*pb.Pin, error) {
	if len(root.Pins) >= maxPins {
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has %d savepoints, clones and retained checkpoints: remove some", root.Job, len(root.Pins)))
	}
	if kind != pb.PinKind_RETAINED {
		for _, p := range root.Pins {
			if p.Kind == kind && p.Name == name {
				return nil, base.WithKind(base.Invalid, fmt.Errorf(
					"job %s already has a %s %q; choose another name or remove it", root.Job, KindName(kind), name))
			}
		}
	}
	named := map[uint32]bool{}
	eachLive(root, func(i *uint32) { named[*i] = true })
	p := &pb.Pin{Id: id, Term: root.Term, Epoch: root.Epoch, Kind: kind, Name: name, CreatedUs: now.UnixMicro()}
	for i := range root.Objects {
		if named[uint32(i)] {
			p.Objects = append(p.Objects, uint32(i))
		}
	}
	root.Pins = append(root.Pins, p)
	return p, nil
}

// AddClone adds a pin that keeps for another job, a clone, the objects that the pin of keeps. The
// clone's first root may be written only after this one is committed: otherwise this job could
// delete the clone's state.
func AddClone(root *pb.Root, of, id, job string, now time.Time) (*pb.Pin, error) {
	from := PinOf(root, of)
	if from == nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("job %s no longer has savepoint %s", root.Job, of))
	}
	p, err := AddPin(root, pb.PinKind_CLONE, id, job, now)
	if err != nil {
		return nil, err
	}
	p.Term, p.Epoch, p.Objects, p.Written, p.Unfolded =
		from.Term, from.Epoch, slices.Clone(from.Objects), true, slices.Clone(from.Unfolded)
	return p, nil
}

// KindName returns the name of a kind of pin in messages.
func KindName(k pb.PinKind) string {
	switch k {
	case pb.PinKind_SAVEPOINT:
		return "savepoint"
	case pb.PinKind_RETAINED:
		return "retained checkpoint"
	case pb.PinKind_CLONE:
		return "clone"
	}
	return k.String()
}

// MarkWritten records in root, which is being prepared, that the copy of a pin exists. It reports
// whether that changes root.
func MarkWritten(root *pb.Root, id string) bool {
	p := PinOf(root, id)
	if p == nil || p.Written {
		return false
	}
	p.Written = true
	return true
}

// DropPins removes pins from root, which is being prepared, and with them the objects that nothing
// else names. It reports whether it removed any.
func DropPins(root *pb.Root, drop func(*pb.Pin) bool) bool {
	n := len(root.Pins)
	root.Pins = slices.DeleteFunc(root.Pins, drop)
	if len(root.Pins) == n {
		return false
	}
	dropUnnamed(root)
	return true
}

// Retain removes the oldest retained checkpoints from root, which is being prepared, so that n
// remain. Those whose copies are still being written are kept and do not count. It reports whether
// it removed any.
func Retain(root *pb.Root, n int) bool {
	written := 0
	for _, p := range root.Pins {
		if p.Kind == pb.PinKind_RETAINED && p.Written {
			written++
		}
	}
	return DropPins(root, func(p *pb.Pin) bool {
		if p.Kind != pb.PinKind_RETAINED || !p.Written || written <= n {
			return false
		}
		written--
		return true
	})
}

// takePins copies the pins of old that keep selects, and their objects, to root, which has no pins.
func takePins(root, old *pb.Root, keep func(*pb.Pin) bool) {
	at := map[string]uint32{}
	for i, o := range root.Objects {
		at[o.Key] = uint32(i)
	}
	for _, p := range old.Pins {
		if !keep(p) {
			continue
		}
		c := &pb.Pin{
			Id:        p.Id,
			Term:      p.Term,
			Epoch:     p.Epoch,
			Kind:      p.Kind,
			Name:      p.Name,
			CreatedUs: p.CreatedUs,
			Written:   p.Written,
			Unfolded:  slices.Clone(p.Unfolded),
			Abandoned: p.Abandoned,
		}
		for _, i := range p.Objects {
			o := old.Objects[i]
			n, ok := at[o.Key]
			if !ok {
				n = uint32(len(root.Objects))
				root.Objects = append(root.Objects, &pb.Object{Key: o.Key, Size: o.Size})
				at[o.Key] = n
			}
			c.Objects = append(c.Objects, n)
		}
		root.Pins = append(root.Pins, c)
	}
}

func (v *validator) pins() error {
	seen := map[string]bool{}
	for _, p := range v.root.Pins {
		switch {
		case CheckPinID(p.Id) != nil || seen[p.Id]:
			return fmt.Errorf("pin %q has an invalid id or is listed twice", p.Id)
		case p.Term > v.root.Term || p.Epoch > v.root.Epoch:
			return fmt.Errorf(
				"pin %q has term %d and epoch %d, which is above those of the root", p.Id, p.Term, p.Epoch)
		}
		seen[p.Id] = true
		for _, i := range p.Objects {
			if uint64(i) >= uint64(len(v.root.Objects)) {
				return fmt.Errorf("pin %q names object %d, but there are only %d", p.Id, i, len(v.root.Objects))
			}
		}
	}
	return nil
}
