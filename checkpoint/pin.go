package checkpoint

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// maxPins is the maximum number of pins of a manifest. Each one lists its objects, so they make every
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

// PinOf returns the pin of manifest with an id, or nil if there is none.
func PinOf(manifest *pb.Manifest, id string) *pb.Pin {
	for _, p := range manifest.Pins {
		if p.Id == id {
			return p
		}
	}
	return nil
}

// FindPin returns the savepoint with a name, or the pin of any kind with an id. If there is none,
// the error is Invalid.
func FindPin(manifest *pb.Manifest, nameOrID string) (*pb.Pin, error) {
	for _, p := range manifest.Pins {
		if p.Kind == pb.PinKind_SAVEPOINT && p.Name == nameOrID || p.Id == nameOrID {
			return p, nil
		}
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf(
		"job %s has no savepoint %q; sabot savepoint ls lists what there is", manifest.Job, nameOrID))
}

// AddPin adds a pin to manifest, which is being prepared, that keeps every object that manifest names. id
// must be new. Savepoints must have distinct names, and so must clones. Once manifest is committed, the
// caller writes its copy, and then commits a manifest with MarkWritten.
func AddPin(manifest *pb.Manifest, kind pb.PinKind, id, name string, now time.Time) (*pb.Pin, error) {
	if len(manifest.Pins) >= maxPins {
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has %d savepoints, clones and retained checkpoints: remove some", manifest.Job, len(manifest.Pins)))
	}
	if kind != pb.PinKind_RETAINED {
		for _, p := range manifest.Pins {
			if p.Kind == kind && p.Name == name {
				return nil, base.WithKind(base.Invalid, fmt.Errorf(
					"job %s already has a %s %q; choose another name or remove it", manifest.Job, KindName(kind), name))
			}
		}
	}
	named := map[uint32]bool{}
	eachLive(manifest, func(i *uint32) { named[*i] = true })
	p := &pb.Pin{Id: id, Term: manifest.Term, Epoch: manifest.Epoch, Kind: kind, Name: name, CreatedUs: now.UnixMicro()}
	for i := range manifest.Objects {
		if named[uint32(i)] {
			p.Objects = append(p.Objects, uint32(i))
		}
	}
	manifest.Pins = append(manifest.Pins, p)
	return p, nil
}

// AddClone adds a pin that keeps for another job, a clone, the objects that the pin of keeps. The
// clone's first manifest may be written only after this one is committed: otherwise this job could
// delete the clone's state.
func AddClone(manifest *pb.Manifest, of, id, job string, now time.Time) (*pb.Pin, error) {
	from := PinOf(manifest, of)
	if from == nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("job %s no longer has savepoint %s", manifest.Job, of))
	}
	p, err := AddPin(manifest, pb.PinKind_CLONE, id, job, now)
	if err != nil {
		return nil, err
	}
	p.Term, p.Epoch, p.Objects, p.Written, p.Unapplied =
		from.Term, from.Epoch, slices.Clone(from.Objects), true, slices.Clone(from.Unapplied)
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

// MarkWritten records in manifest, which is being prepared, that the copy of a pin exists. It reports
// whether that changes manifest.
func MarkWritten(manifest *pb.Manifest, id string) bool {
	p := PinOf(manifest, id)
	if p == nil || p.Written {
		return false
	}
	p.Written = true
	return true
}

// DropPins removes pins from manifest, which is being prepared, and with them the objects that nothing
// else names. It reports whether it removed any.
func DropPins(manifest *pb.Manifest, drop func(*pb.Pin) bool) bool {
	n := len(manifest.Pins)
	manifest.Pins = slices.DeleteFunc(manifest.Pins, drop)
	if len(manifest.Pins) == n {
		return false
	}
	dropUnreferenced(manifest)
	return true
}

// Retain removes the oldest retained checkpoints from manifest, which is being prepared, so that n
// remain. Those whose copies are still being written are kept and do not count. It reports whether
// it removed any.
func Retain(manifest *pb.Manifest, n int) bool {
	written := 0
	for _, p := range manifest.Pins {
		if p.Kind == pb.PinKind_RETAINED && p.Written {
			written++
		}
	}
	return DropPins(manifest, func(p *pb.Pin) bool {
		if p.Kind != pb.PinKind_RETAINED || !p.Written || written <= n {
			return false
		}
		written--
		return true
	})
}

// takePins copies the pins of old that keep selects, and their objects, to manifest, which has no pins.
func takePins(manifest, old *pb.Manifest, keep func(*pb.Pin) bool) {
	at := map[string]uint32{}
	for i, o := range manifest.Objects {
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
			Unapplied: slices.Clone(p.Unapplied),
			Abandoned: p.Abandoned,
		}
		for _, i := range p.Objects {
			o := old.Objects[i]
			n, ok := at[o.Key]
			if !ok {
				n = uint32(len(manifest.Objects))
				manifest.Objects = append(manifest.Objects, &pb.Object{Key: o.Key, Size: o.Size})
				at[o.Key] = n
			}
			c.Objects = append(c.Objects, n)
		}
		manifest.Pins = append(manifest.Pins, c)
	}
}

func (v *validator) pins() error {
	seen := map[string]bool{}
	for _, p := range v.manifest.Pins {
		switch {
		case CheckPinID(p.Id) != nil || seen[p.Id]:
			return fmt.Errorf("pin %q has an invalid id or is listed twice", p.Id)
		case p.Term > v.manifest.Term || p.Epoch > v.manifest.Epoch:
			return fmt.Errorf(
				"pin %q has term %d and epoch %d, which is above those of the root", p.Id, p.Term, p.Epoch)
		}
		seen[p.Id] = true
		for _, i := range p.Objects {
			if uint64(i) >= uint64(len(v.manifest.Objects)) {
				return fmt.Errorf("pin %q names object %d, but there are only %d", p.Id, i, len(v.manifest.Objects))
			}
		}
	}
	return nil
}
