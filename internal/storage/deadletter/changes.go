package deadletter

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Changes is the content of a section of changes to the failures. Each line has a count, a space and a
// letter. The count is negative for retractions. Two letters describe the same failure if their
// bytes are equal.
type Changes []byte

// Add appends a change. letter is a line from Letter.AppendLine.
func (c Changes) Add(count int64, letter string) Changes {
	return append(append(strconv.AppendInt(c, count, 10), ' '), letter...)
}

// Each calls f for each change. The letter includes its line break. The error for a malformed line is
// of kind Corrupt.
func (c Changes) Each(f func(count int64, letter []byte) error) error {
	for line := range bytes.Lines(c) {
		number, letter, _ := bytes.Cut(line, []byte(" "))
		count, err := strconv.ParseInt(string(number), 10, 64)
		if err != nil {
			return base.WithKind(base.Corrupt, errors.New("a change to the failing rows does not begin with its count"))
		}
		if err := f(count, letter); err != nil {
			return err
		}
	}
	return nil
}

// Part is a bounded part of the result of Consolidate. Both fields are JSON lines, and may be empty.
type Part struct {
	Index    uint32 // for the keys of its files
	Failed   []byte // one letter for each failure that has begun
	Repaired []byte // one letter for each failure that has ended
}

// These bound the memory of Consolidate.
const (
	partBytes     = 16 << 20
	changesInPass = 2 << 20
)

// SameUnit returns the sections of a manifest that are written out together with d, including d.
func SameUnit(manifest *pb.Manifest, d *pb.DeadSection) (sections []*pb.Section) {
	for _, other := range manifest.DeadSections {
		if other.Snapshot == d.Snapshot && other.Index == d.Index {
			sections = append(sections, other.Section)
		}
	}
	return sections
}

// Consolidate sums up the released sections of changes to which d belongs, and passes the failures
// that do not cancel out to write, in parts with consecutive indexes from d.Index. The parts depend
// only on the sections, so that a repeated attempt writes the same files.
//
// It keeps only a hash and a count for each failure, and therefore reads each section twice. Many
// changes are partitioned by their hashes, and take several such passes.
func Consolidate(manifest *pb.Manifest, d *pb.DeadSection, read func(*pb.Section) ([]byte, error),
	write func(Part) error) error {
	c := &consolidation{sections: SameUnit(manifest, d), read: read, write: write, part: Part{Index: d.Index}}
	var changes int64
	for _, s := range c.sections {
		changes += s.Rows
	}
	c.passes = uint64(changes/changesInPass + 1)
	for pass := range c.passes {
		if err := c.run(pass); err != nil {
			return fmt.Errorf("consolidate the failing rows of snapshot %d: %w", d.Snapshot, err)
		}
	}
	return c.flush()
}

// consolidation is the state of one call of Consolidate.
type consolidation struct {
	sections []*pb.Section
	read     func(*pb.Section) ([]byte, error)
	write    func(Part) error
	passes   uint64
	part     Part
}

// run consolidates the changes whose hashes belong to a pass.
func (c *consolidation) run(pass uint64) error {
	sums := map[uint64]int64{}
	err := c.each(func(count int64, letter []byte) error {
		if hash := xxh3.Hash(letter); hash%c.passes == pass {
			sums[hash] += count
			if sums[hash] == 0 {
				delete(sums, hash)
			}
		}
		return nil
	})
	if err != nil || len(sums) == 0 {
		return err
	}
	return c.each(func(_ int64, letter []byte) error {
		hash := xxh3.Hash(letter)
		sum := sums[hash]
		delete(sums, hash)
		return c.add(sum, letter)
	})
}

func (c *consolidation) each(f func(count int64, letter []byte) error) error {
	for _, s := range c.sections {
		body, err := c.read(s)
		if err != nil {
			return err
		}
		if err := Changes(body).Each(f); err != nil {
			return err
		}
	}
	return nil
}

// add appends as many copies of a letter as its sum says.
func (c *consolidation) add(sum int64, letter []byte) error {
	to := &c.part.Failed
	if sum < 0 {
		to, sum = &c.part.Repaired, -sum
	}
	for range sum {
		*to = append(*to, letter...)
		if len(c.part.Failed)+len(c.part.Repaired) < partBytes {
			continue
		}
		if err := c.flush(); err != nil {
			return err
		}
	}
	return nil
}

func (c *consolidation) flush() error {
	full := c.part
	if len(full.Failed)+len(full.Repaired) == 0 {
		return nil
	}
	c.part = Part{Index: full.Index + 1}
	return c.write(full)
}
