package checkpoint

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// maxPins limits the pins of a manifest. Each lists its objects and so enlarges every commit.
const maxPins = 200

// CheckPinName validates a savepoint name by the rules of CheckName.
func CheckPinName(name string) error {
	if err := CheckName(name); err != nil {
		return base.WithKind(base.Invalid, fmt.Errorf("savepoint name: %w", err))
	}
	return nil
}

const maxPinID = 64

// CheckPinID returns an Invalid error unless id is a valid id of a pin: at most 64 lower-case
// letters and digits.
func CheckPinID(id string) error {
	if id == "" || len(id) > maxPinID || strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		return base.WithKind(base.Invalid, fmt.Errorf(
			"savepoint id %.80q: it must be 1 to %d lower-case letters and digits", id, maxPinID))
	}
	return nil
}

// PinOf returns the pin with the given id, or nil.
func PinOf(manifest *pb.Manifest, id string) *pb.Pin {
	return find(manifest.Pins, func(p *pb.Pin) bool { return p.Id == id })
}

// FindPin looks up a pin by savepoint name or by id. It returns an Invalid error if there is none.
func FindPin(manifest *pb.Manifest, nameOrID string) (*pb.Pin, error) {
	for _, p := range manifest.Pins {
		if (p.Kind == pb.PinKind_SAVEPOINT && p.Name == nameOrID) || p.Id == nameOrID {
			return p, nil
		}
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf(
		"job %s has no savepoint %q; sabot savepoint ls lists them", manifest.Job, nameOrID))
}

// AddPin protects all objects of the next manifest from garbage collection. The id must be new, and
// names must be unique among savepoints and among clones. After the commit, the caller must call
// Store.WriteCopy and then MarkWritten.
//
// A savepoint closes the outputs that are Merging, so no open checkpoint may append to them.
func AddPin(manifest *pb.Manifest, kind pb.PinKind, id, name string, now time.Time) (*pb.Pin, error) {
	// Clients decide how many views fail, so the savepoints of these must not crowd out the others.
	if len(manifest.Pins)-len(FailureSavepoints(manifest)) >= maxPins {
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
	if kind == pb.PinKind_SAVEPOINT {
		closeMerging(manifest)
	}
	return addPin(manifest, kind, id, name, now), nil
}

func addPin(manifest *pb.Manifest, kind pb.PinKind, id, name string, now time.Time) *pb.Pin {
	named := map[uint32]bool{}
	kept := shallow(manifest)
	kept.ViewLogs = nil // see withoutHistory
	eachLive(kept, func(i uint32) {
		if !IsInline(manifest.Objects[i]) { // the copy holds an inline object itself
			named[i] = true
		}
	})
	p := &pb.Pin{Id: id, Term: manifest.Term, Epoch: manifest.Epoch, Kind: kind, Name: name, CreatedUs: now.UnixMicro()}
	p.Objects = slices.Sorted(maps.Keys(named))
	manifest.Pins = append(manifest.Pins, p)
	return p
}

// SaveLast adds a savepoint of last to the first manifest of the next term. The caller must pass
// the results to Store.WriteCopy before it commits that manifest. The copy belongs to the next
// term, so no earlier process takes it for garbage meanwhile.
func SaveLast(manifest, last *pb.Manifest, id, name string, now time.Time) (*pb.Manifest, *pb.Pin) {
	saved := TakeOver(last)
	pin := addPin(saved, pb.PinKind_SAVEPOINT, id, name, now)
	takePins(manifest, saved, func(p *pb.Pin) bool { return p == pin })
	MarkWritten(manifest, id)
	return saved, pin
}

// FailureSavepoints returns the ids of the savepoints that keep the state of failed views. The
// manifest may be nil.
func FailureSavepoints(manifest *pb.Manifest) map[string]bool {
	ids := map[string]bool{}
	for _, r := range FailedResults(manifest) {
		if PinOf(manifest, r.Failure.Savepoint) != nil {
			ids[r.Failure.Savepoint] = true
		}
	}
	return ids
}

// AddClone duplicates the pin with id of on behalf of another job. It must be committed before the
// clone is created, or this job could delete the clone's state.
func AddClone(manifest *pb.Manifest, of, id, job string, now time.Time) (*pb.Pin, error) {
	from := PinOf(manifest, of)
	if from == nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("job %s no longer has savepoint %s", manifest.Job, of))
	}
	p, err := AddPin(manifest, pb.PinKind_CLONE, id, job, now)
	if err != nil {
		return nil, err
	}
	p.Term, p.Epoch, p.Objects = from.Term, from.Epoch, slices.Clone(from.Objects)
	p.Written = true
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

// MarkWritten records in the next manifest that a pin's copy exists. It reports any change.
func MarkWritten(manifest *pb.Manifest, id string) bool {
	p := PinOf(manifest, id)
	if p == nil || p.Written {
		return false
	}
	p.Written = true
	return true
}

// DropPins removes matching pins and unreferenced objects. It reports whether any pin matched.
func DropPins(manifest *pb.Manifest, drop func(*pb.Pin) bool) bool {
	n := len(manifest.Pins)
	manifest.Pins = slices.DeleteFunc(manifest.Pins, drop)
	if len(manifest.Pins) == n {
		return false
	}
	dropUnreferenced(manifest)
	return true
}

// Retain keeps the newest n retained checkpoints and drops the rest, ignoring pins whose copy is
// still being written. It reports whether it dropped any.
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

// takePins copies the selected pins and their objects from old to a manifest without pins.
func takePins(manifest, old *pb.Manifest, keep func(*pb.Pin) bool) {
	objects := newObjectIndex(manifest)
	for _, p := range old.Pins {
		if !keep(p) {
			continue
		}
		c := proto.CloneOf(p)
		for i, object := range p.Objects {
			c.Objects[i] = objects.intern(old.Objects[object])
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
				"pin %q has term %d and epoch %d, which is ahead of the manifest", p.Id, p.Term, p.Epoch)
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
