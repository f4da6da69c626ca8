package collation

import "unicode/utf8"

// element is an occurrence of an entry in a string.
type element struct {
	entry
	unlisted rune // the character if it has no entry and ICU orders it by code point; otherwise 0
}

// scanner splits a string into elements.
type scanner struct {
	table *table
	text  string
	pos   int
	taken int // position of a later combining mark that a contraction has already used, or 0
}

func (s *scanner) done() bool { return s.pos == len(s.text) }

// next returns the next element. The scanner must not be done.
func (s *scanner) next() element {
	t, start := s.table, s.pos
	c, size := rune(s.text[start]), 1
	if c >= utf8.RuneSelf {
		c, size = utf8.DecodeRuneInString(s.text[start:])
	}
	e := element{entry: t.lookup(c)}
	invalid := c == utf8.RuneError && size == 1
	switch {
	case t.library == glibc && (invalid || e.flags&listed == 0):
		// glibc counts each byte of an unknown character. The following bytes are invalid on their own.
		e.entry = t.unlisted
		size = 1
	case e.flags&listed == 0:
		e = element{t.unlisted, c}
	}
	s.pos += size
	if e.flags&startsContraction != 0 {
		e.entry = s.extend(start, e.entry)
	}
	if s.pos == s.taken {
		_, size = s.peek(s.pos)
		s.pos += size
	}
	return e
}

// peek returns the entry and size of the character at a position. At the end, the size is 0.
func (s *scanner) peek(pos int) (entry, int) {
	c, size := utf8.DecodeRuneInString(s.text[pos:])
	return s.table.lookup(c), size
}

// extend returns the longest contraction that begins at start, and advances past it. If there is
// none, it returns e, the entry of the first character.
func (s *scanner) extend(start int, e entry) entry {
	for end := s.pos; end-start < s.table.longestContraction && end != s.taken; {
		following, size := s.peek(end)
		if following.flags&continuesContraction == 0 {
			break
		}
		end += size
		if longer, ok := s.table.contractions[s.text[start:end]]; ok {
			e, s.pos = longer, end
		}
	}
	if s.taken >= s.pos {
		return e
	}
	return s.extendPastMarks(start, e)
}

// maxMarks bounds the search for a combining mark, so that long runs of them take linear time.
// Unicode's stream-safe text format has the same limit.
const maxMarks = 30

// extendPastMarks finds a discontiguous contraction: и with a dot below and a breve sorts as й with a
// dot below. Only marks of a lower combining class may stand between the parts. The table of glibc
// has no combining classes, because glibc has no such contractions.
func (s *scanner) extendPastMarks(start int, e entry) entry {
	pos, previousClass := s.pos, uint8(0)
	for range maxMarks {
		mark, size := s.peek(pos)
		if mark.combiningClass == 0 {
			break
		}
		if mark.combiningClass > previousClass && mark.flags&continuesContraction != 0 {
			if longer, ok := s.table.contractions[s.text[start:s.pos]+s.text[pos:pos+size]]; ok {
				s.taken = pos
				return longer
			}
		}
		pos += size
		previousClass = mark.combiningClass
	}
	return e
}

// primaries reads the primary weights of a string one at a time.
type primaries struct {
	scanner
	pending  []weight
	unlisted rune
}

// next returns a number that compares as the next weight does in a key, or 0 at the end.
func (p *primaries) next() uint64 {
	for len(p.pending) == 0 {
		if p.done() {
			return 0
		}
		e := p.scanner.next()
		p.pending, p.unlisted = p.table.weightsOf(e.entry, primary), e.unlisted
	}
	w := p.pending[0]
	p.pending = p.pending[1:]
	return uint64(w)<<32 | uint64(p.unlisted)
}
