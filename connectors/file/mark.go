package file

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// place is the position of a record in a decompressed text.
type place struct{ offset, line int64 }

// mark is a place in a text with everything that a reader needs to resume there. Its text form is
// the position of the split.
type mark struct {
	place
	sum int64 // CRC-32C of all bytes before it, or unknownSum
	end byte  // last byte of the text's line ends: '\n' or '\r'; 0: not known yet
}

// unknownSum stands for the checksum in positions of earlier versions, which had none.
const unknownSum = -1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// startOfText is the mark before the first byte.
var startOfText = mark{place: place{0, 1}}

func (m mark) String() string {
	s := fmt.Sprintf("byte %d line %d", m.offset, m.line)
	if m.sum != unknownSum {
		s += fmt.Sprintf(" sum %08x", m.sum)
	}
	if m.end == '\r' {
		s += " end cr"
	}
	return s
}

// parseMark parses a position.
func parseMark(path string, at connectors.Position) (mark, error) {
	m := mark{sum: unknownSum, end: '\n'}
	bad := sabot.WithKind(sabot.Corrupt, fmt.Errorf("open %s: %q is not a position in a text", path, at))
	words := strings.Fields(string(at))
	if len(words) < 4 || len(words)%2 != 0 || words[0] != "byte" || words[2] != "line" {
		return m, bad
	}
	for i := 0; i < len(words); i += 2 {
		var err error
		switch value := words[i+1]; words[i] {
		case "byte":
			m.offset, err = strconv.ParseInt(value, 10, 64)
		case "line":
			m.line, err = strconv.ParseInt(value, 10, 64)
		case "sum":
			m.sum, err = strconv.ParseInt(value, 16, 64)
		case "end":
			m.end = '\r'
		}
		if err != nil || m.offset < 0 {
			return m, bad
		}
	}
	return m, nil
}
