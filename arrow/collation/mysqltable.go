package collation

import (
	"archive/zip"
	"bufio"
	"cmp"
	_ "embed"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
	"unsafe"
)

// mysqlFile has a text file for each table of weights, which tables/mysql.go takes from Vitess or
// MariaDB. For the files below casesFolder, see Cases.
//
// Each distinct weight has one unit: a character that has exactly this weight. The form of any
// other character is the sequence of the units of its weights, so two strings are equal if their
// forms are. A weight that no character has alone gets an artificial unit beyond U+10FFFF.
//
// A line describes consecutive characters, of which the first is GAP after those of the previous
// line. Numbers are hexadecimal.
//
//	base TABLE                              the other lines modify this table
//	GAP COUNT : PRIMARY SECONDARY TERTIARY  units, whose primary weights ascend by one
//	GAP COUNT = UNIT...                     characters that all have this form
//	+ CHARACTER... = UNIT...                a contraction, which has this form as a whole
//
// A character without a line is outside the character set. It is a unit that sorts after all others.
//
//go:embed tables/mysql.zip
var mysqlFile string

var mysqlArchive = sync.OnceValue(func() *zip.Reader {
	return must(zip.NewReader(strings.NewReader(mysqlFile), int64(len(mysqlFile))))
})

// unlistedWeight exceeds the primary weights in all tables.
const unlistedWeight = 0xA00000

type unitWeight struct {
	primary uint32
	further [2]uint16 // accents, and then case
}

// character has either a weight or a form.
type character struct {
	isUnit bool
	weight unitWeight // of a unit
	form   string     // of any other character
}

// characterRange is a line of a table that has too many characters to list them.
type characterRange struct {
	first, last rune
	character
}

// weightTable has the weights of one of MySQL's collations.
type weightTable struct {
	characters map[rune]character // they override the ranges
	ranges     []characterRange   // in ascending order
	// contractions lists them by their first character, the longest first. It is nil if there are none.
	contractions map[rune][]contraction

	ascii         [utf8.RuneSelf]character
	space         byte // the unit of a space
	furtherLevels int
	// classes returns the first character with each form.
	classes func() map[string]rune
}

func newWeightTable() *weightTable { return &weightTable{characters: map[rune]character{}} }

// weightTables returns a function for each table in mysqlFile, which decodes it once.
func weightTables() map[string]func() *weightTable {
	tables := map[string]func() *weightTable{}
	for _, f := range mysqlArchive().File {
		if strings.HasPrefix(f.Name, casesFolder) {
			continue
		}
		tables[f.Name] = sync.OnceValue(func() *weightTable {
			return decodeWeights(bufio.NewScanner(must(f.Open())), tables)
		})
	}
	return tables
}

// must panics at an error in the embedded file.
func must[T any](v T, err error) T {
	if err != nil {
		panic("collation: " + err.Error())
	}
	return v
}

func number(hexadecimal string) rune { return rune(must(strconv.ParseInt(hexadecimal, 16, 32))) }

// unitsOf returns the string of the units with some numbers.
func unitsOf(numbers []string) (s string) {
	for _, n := range numbers {
		s += encodeUnit(number(n))
	}
	return s
}

func decodeWeights(lines *bufio.Scanner, tables map[string]func() *weightTable) *weightTable {
	const maxListed = 255
	t, next := newWeightTable(), rune(0)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if fields[0] == "base" {
			base := tables[fields[1]]()
			t.characters, t.ranges = maps.Clone(base.characters), base.ranges
			continue
		}
		if fields[0] == "+" {
			at := slices.Index(fields, "=")
			t.addContraction(contraction{text: unitsOf(fields[1:at]), form: unitsOf(fields[at+1:])})
			continue
		}
		s := characterRange{first: next + number(fields[0])}
		next = s.first + number(fields[1])
		s.last, s.isUnit = next-1, fields[2] == ":"
		if s.isUnit {
			s.weight.primary = uint32(number(fields[3]))
			for level := range s.weight.further {
				if s.weight.further[level] = uint16(number(fields[4+level])); s.weight.further[level] != 0 {
					t.furtherLevels = max(t.furtherLevels, level+1)
				}
			}
		} else {
			s.form = unitsOf(fields[3:])
		}
		if s.last-s.first > maxListed {
			t.ranges = append(slices.Clip(t.ranges), s)
			continue
		}
		for r := s.first; r <= s.last; r++ {
			t.characters[r] = s.at(r)
		}
	}
	return must(t, lines.Err()).indexed()
}

func (s *characterRange) at(r rune) character {
	e := s.character
	e.weight.primary += uint32(r - s.first)
	return e
}

// indexed completes a table that has all its characters and ranges.
func (t *weightTable) indexed() *weightTable {
	for r := range t.ascii {
		t.ascii[r] = t.search(rune(r))
	}
	t.space = t.appendForm(nil, " ")[0]
	t.classes = sync.OnceValue(func() map[string]rune {
		classes := map[string]rune{}
		add := func(r rune, e character) {
			if first, ok := classes[e.form]; !e.isUnit && (!ok || r < first) {
				classes[e.form] = r
			}
		}
		for r, e := range t.characters {
			add(r, e)
		}
		for _, s := range t.ranges {
			add(s.first, s.character)
		}
		return classes
	})
	return t
}

func (t *weightTable) search(r rune) character {
	if e, ok := t.characters[r]; ok {
		return e
	}
	i, _ := slices.BinarySearchFunc(t.ranges, r, func(s characterRange, r rune) int { return cmp.Compare(s.last, r) })
	if i < len(t.ranges) && t.ranges[i].first <= r {
		return t.ranges[i].at(r)
	}
	return character{isUnit: true, weight: unitWeight{primary: unlistedWeight + uint32(r)}}
}

func (t *weightTable) lookup(r rune) character {
	if r < utf8.RuneSelf {
		return t.ascii[r]
	}
	return t.search(r)
}

// appendForm appends the units of all characters of s.
func (t *weightTable) appendForm(dst []byte, s string) []byte {
	for i := 0; i < len(s); {
		if t.mayContract(s, i) {
			if c, ok := t.contractionAt(s[i:]); ok {
				dst, i = append(dst, c.form...), i+len(c.text)
				continue
			}
		}
		if c := s[i]; c < utf8.RuneSelf {
			if e := &t.ascii[c]; e.isUnit {
				dst = append(dst, c)
			} else {
				dst = append(dst, e.form...)
			}
			i++
			continue
		}
		r, size := decodeUnit(s[i:])
		switch e := t.search(r); {
		case !e.isUnit:
			dst = append(dst, e.form...)
		case size == 1: // an invalid byte
			dst = utf8.AppendRune(dst, r)
		default:
			dst = append(dst, s[i:i+size]...)
		}
		i += size
	}
	return dst
}

// An artificial unit is written as this byte, which UTF-8 never uses, and two continuation bytes.
const artificialUnit = 0xFF

func encodeUnit(unit rune) string {
	if n := unit - unicode.MaxRune - 1; n >= 0 {
		return string([]byte{artificialUnit, 0x80 | byte(n>>6), 0x80 | byte(n&0x3F)})
	}
	return string(unit)
}

// decodeUnit is like utf8.DecodeRuneInString, but also accepts the artificial units.
func decodeUnit(s string) (unit rune, size int) {
	if len(s) >= 3 && s[0] == artificialUnit && !utf8.RuneStart(s[1]) && !utf8.RuneStart(s[2]) {
		return unicode.MaxRune + 1 + rune(s[1]&0x3F)<<6 + rune(s[2]&0x3F), 3
	}
	return utf8.DecodeRuneInString(s)
}

func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
