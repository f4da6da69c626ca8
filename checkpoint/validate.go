package checkpoint

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// HashSpace is the number of 32-bit key hashes, and so the end of the last partition of a stage.
const HashSpace = 1 << 32

// Validate checks the structural invariants of a manifest, such as object indexes, partition
// coverage and reference bounds. The indexes of a valid manifest need no further checks.
func Validate(manifest *pb.Manifest) error {
	switch {
	case manifest.Format < oldestFormat || manifest.Format > Format:
		return fmt.Errorf("unknown format %d", manifest.Format)
	case manifest.Term == 0:
		return errors.New("it has no term")
	case manifest.Run == "":
		return errors.New("it has no run")
	case manifest.Definition != nil && len(manifest.Definition.Keys) == 0:
		return errors.New("its definition has no object")
	}
	if err := CheckName(manifest.Job); err != nil {
		return err
	}
	v := validator{manifest: manifest, groups: map[uint32]bool{}}
	for _, check := range []func() error{
		v.checkObjects, v.checkGroups, v.sources, v.stages, v.outputs, v.deadSections, v.pins, v.held, v.viewLogs,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

type validator struct {
	manifest *pb.Manifest
	groups   map[uint32]bool
}

func (v *validator) checkObjects() error {
	seen := make(map[string]bool, len(v.manifest.Objects))
	for _, o := range v.manifest.Objects {
		if err := checkObject(o); err != nil {
			return err
		}
		if seen[o.Key] {
			return fmt.Errorf("object %q is listed twice", o.Key)
		}
		seen[o.Key] = true
	}
	return nil
}

func (v *validator) checkGroups() error {
	for _, g := range v.manifest.Groups {
		if v.groups[g.Id] {
			return fmt.Errorf("group %d is listed twice", g.Id)
		}
		v.groups[g.Id] = true
	}
	return nil
}

func (v *validator) sources() error {
	names := map[string]bool{}
	for _, s := range v.manifest.Sources {
		if names[s.Name] {
			return fmt.Errorf("source %q is listed twice", s.Name)
		}
		names[s.Name] = true
		if s.Archive != nil {
			if err := checkSection(v.manifest.Objects, s.Archive.Ids); err != nil {
				return fmt.Errorf("archive of source %q: %w", s.Name, err)
			}
		}
		ids := map[string]bool{}
		for _, sp := range s.Splits {
			switch {
			case ids[sp.Id]:
				return fmt.Errorf("split %q of source %q is listed twice", sp.Id, s.Name)
			case !v.groups[sp.Group]:
				return fmt.Errorf(
					"split %q of source %q belongs to group %d, which is not listed", sp.Id, s.Name, sp.Group)
			}
			ids[sp.Id] = true
			for _, r := range sp.State {
				if err := checkReference(v.manifest.Objects, 0, HashSpace, r); err != nil {
					return fmt.Errorf("state of split %q of source %q: %w", sp.Id, s.Name, err)
				}
			}
		}
	}
	return nil
}

func (v *validator) stages() error {
	ids := map[uint32]bool{}
	for _, st := range v.manifest.Stages {
		if ids[st.Id] {
			return fmt.Errorf("stage %d is listed twice", st.Id)
		}
		ids[st.Id] = true
		if err := v.partitions(st, true); err != nil {
			return fmt.Errorf("stage %d: %w", st.Id, err)
		}
	}
	return nil
}

func (v *validator) held() error {
	for _, st := range heldStages(v.manifest) {
		if st == nil {
			return errors.New("a held index has no partitions")
		}
		if err := v.partitions(st, false); err != nil {
			return fmt.Errorf("held views of stage %d: %w", st.Id, err)
		}
	}
	return nil
}

// partitions checks the ranges and references of a stage. If owned is set, it also checks their groups.
func (v *validator) partitions(st *pb.Stage, owned bool) error {
	at := uint64(0)
	for _, p := range st.Partitions {
		switch {
		case p.Lo != at || p.Hi <= p.Lo || p.Hi > HashSpace:
			return fmt.Errorf("partition [%d,%d) should begin at %d", p.Lo, p.Hi, at)
		case owned && !v.groups[p.Group]:
			return fmt.Errorf("partition [%d,%d) belongs to group %d, which is not listed", p.Lo, p.Hi, p.Group)
		}
		at = p.Hi
		for i, r := range p.Refs {
			if err := checkReference(v.manifest.Objects, p.Lo, p.Hi, r); err != nil {
				return fmt.Errorf("partition [%d,%d): reference %d: %w", p.Lo, p.Hi, i, err)
			}
		}
	}
	if len(st.Partitions) > 0 && at != HashSpace {
		return fmt.Errorf("partitions end at %d, before the end of the hash space", at)
	}
	return nil
}

func (v *validator) outputs() error {
	seen := map[outputID]bool{}
	for _, o := range v.manifest.Outputs {
		id := outputID{o.Sink, o.Range, o.Number}
		if seen[id] {
			return fmt.Errorf("output %v is listed twice", id)
		}
		seen[id] = true
		for i, r := range o.Result {
			if err := checkReference(v.manifest.Objects, 0, HashSpace, r); err != nil {
				return fmt.Errorf("output %v: reference %d: %w", id, i, err)
			}
		}
		for i, s := range o.Sections {
			if err := checkSection(v.manifest.Objects, s); err != nil {
				return fmt.Errorf("output %v: section %d: %w", id, i, err)
			}
		}
	}
	return nil
}

func (v *validator) deadSections() error {
	seen := map[deadID]bool{}
	for _, d := range v.manifest.DeadSections {
		id := deadID{d.Snapshot, d.Index}
		if seen[id] && !d.Changes { // released changes share their id
			return fmt.Errorf("dead letters %v are listed twice", id)
		}
		seen[id] = true
		if err := checkSection(v.manifest.Objects, d.Section); err != nil {
			return fmt.Errorf("dead letters %v: %w", id, err)
		}
	}
	return nil
}

// outputID and deadID identify an output and a section of dead letters.
type (
	outputID struct {
		sink, rng string
		number    uint64
	}
	deadID struct {
		snapshot uint64
		index    uint32
	}
)

func (o outputID) String() string { return fmt.Sprintf("%s/%s/%d", o.sink, o.rng, o.number) }
func (d deadID) String() string   { return fmt.Sprintf("%d/%d", d.snapshot, d.index) }

// checkReference checks a reference in partition [lo,hi) that indexes objects.
func checkReference(objects []*pb.Object, lo, hi uint64, r *pb.Reference) error {
	switch {
	case r.Table == "":
		return errors.New("it names no table")
	case r.Lo < lo || r.Hi > hi || r.Lo >= r.Hi:
		return fmt.Errorf("table %q: hash range [%d,%d) is not within the partition", r.Table, r.Lo, r.Hi)
	case hasPeriod(r) && r.PeriodLo >= r.PeriodHi:
		return fmt.Errorf("table %q: period [%d,%d) is empty", r.Table, r.PeriodLo, r.PeriodHi)
	case r.Rows < 0:
		return fmt.Errorf("table %q: invalid number of rows %d", r.Table, r.Rows)
	case r.Tail < 0 || r.Tail > r.Length:
		return fmt.Errorf("table %q: a segment of %d bytes cannot have a tail of %d bytes", r.Table, r.Length, r.Tail)
	}
	if err := checkBytes(objects, r.Object, r.Offset, r.Length); err != nil {
		return fmt.Errorf("table %q: %w", r.Table, err)
	}
	return nil
}

// hasPeriod reports whether the table of a reference is divided into periods.
func hasPeriod(r *pb.Reference) bool { return r.PeriodLo != 0 || r.PeriodHi != 0 }

func checkSection(objects []*pb.Object, s *pb.Section) error {
	switch {
	case s == nil:
		return errors.New("it has no section")
	case s.Rows < 0:
		return fmt.Errorf("invalid number of rows %d", s.Rows)
	}
	return checkBytes(objects, s.Object, s.Offset, s.Length)
}

// checkBytes checks that a byte range lies within its object.
func checkBytes(objects []*pb.Object, object uint32, off, n int64) error {
	if uint64(object) >= uint64(len(objects)) {
		return fmt.Errorf("it names object %d, but there are only %d", object, len(objects))
	}
	if o := objects[object]; off < 0 || n <= 0 || off > o.Size || n > o.Size-off {
		return fmt.Errorf("it names %d bytes at offset %d of %s, which has %d bytes", n, off, o.Key, o.Size)
	}
	return nil
}
