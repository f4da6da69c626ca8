package file

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/connectors"
)

const (
	// sumAfter is how long a file is read before its checksum is begun. Most files are finished by then, and
	// summing up all columns would take a tenth of a short job.
	sumAfter = 5 * time.Second
	// sumStep is how much is summed up with each chunk of rows.
	sumStep = 16 << 20
	// summedBytes is the largest file that is summed up.
	summedBytes = 1 << 30
)

// lateSum takes the checksum of a file's whole content while the file is read, for the positions that follow. With it, a
// resumed job knows whether a file with another modification time still has the same content.
type lateSum struct {
	begun time.Time
	rest  *io.SectionReader // nil: no checksum is to be taken
	hash  *xxh3.Hasher
	sum   string // "" until it is complete
}

// newLateSum returns the lateSum of a file that is about to be read. Known is the checksum if a position has it.
func newLateSum(in input, was version, known string) *lateSum {
	s := &lateSum{begun: time.Now(), sum: known}
	if s.sum == "" && was.content == "" && was.tag == "" && was.size > 2*endBytes && was.size <= summedBytes {
		s.rest, s.hash = io.NewSectionReader(in, 0, in.Size()), xxh3.New()
	}
	return s
}

// proceed sums up the next part of the file, if it is time.
func (s *lateSum) proceed() {
	if s.rest == nil || time.Since(s.begun) < sumAfter {
		return
	}
	_, err := io.CopyN(s.hash, s.rest, sumStep)
	if errors.Is(err, io.EOF) {
		s.sum = sumText(s.hash)
	}
	if err != nil { // a part that the job does not need may be unreadable
		s.rest, s.hash = nil, nil
	}
}

// sumWord stands between a position and the checksum.
const sumWord = " content "

// join adds the checksum to a position, if it is known.
func (s *lateSum) join(at connectors.Position) connectors.Position {
	if s.sum == "" || at == "" {
		return at
	}
	return at + connectors.Position(sumWord+s.sum)
}

// cutSum returns a position without the checksum, and the checksum, if it has one.
func cutSum(at connectors.Position) (connectors.Position, string) {
	row, sum, _ := strings.Cut(string(at), sumWord)
	return connectors.Position(row), sum
}

// sumDigits is the number of digits in a checksum.
const sumDigits = 16

func sumText(h *xxh3.Hasher) string { return fmt.Sprintf("%0*x", sumDigits, h.Sum64()) }
