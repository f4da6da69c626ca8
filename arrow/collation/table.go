package collation

import (
	"compress/gzip"
	_ "embed"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// tables/generate.py writes these files. Each is a sequence of entries, compressed with gzip. An
// entry is several lists of numbers: its characters, one trait, and for each level the ranks of its
// weights. The trait is the combining class for ICU, and 1 for glibc's backward characters.
//
// A list is its length as an unsigned varint, followed by signed varints. Each is the difference
// from the last number at the same index of the same list. The entry without characters applies to
// all characters that are not listed.
var (
	//go:embed tables/icu.gz
	icuFile string
	//go:embed tables/glibc.gz
	glibcFile string
)

// The levels of a comparison. Each decides only if the previous ones tie.
const (
	primary    = iota // base letters
	secondary         // accents
	tertiary          // case and variants
	quaternary        // all characters, including punctuation; only in glibc
	maxLevels
)

// library is the implementation whose behavior a table reproduces.
type library uint8

const (
	icu library = iota
	glibc
)

func (l library) levels() int {
	if l == glibc {
		return 4
	}
	return 3
}

// weight is a code of one to three bytes in the high bytes, and its length in the lowest byte.
// Weights compare as their codes do, and no code of a level is a prefix of another.
type weight uint32

func (w weight) appendTo(key []byte) []byte {
	key = append(key, byte(w>>24))
	for i := weight(1); i < w&0xff; i++ {
		key = append(key, byte(w>>(24-8*i)))
	}
	return key
}

// entry describes a character or a contraction, which is a sequence of characters that sorts as a unit.
type entry struct {
	start          uint32               // in table.weights
	bounds         [maxLevels + 1]uint8 // of each level's weights, relative to start
	combiningClass uint8
	flags          flags
}

type flags uint8

const (
	listed               flags = 1 << iota
	backward                   // see appendBackwardRuns
	startsContraction          // the character is the first of some contraction
	continuesContraction       // it is a later one
)

const pageSize = 256

// table has the weights of one collation.
type table struct {
	library            library
	pages              [(unicode.MaxRune + 1) / pageSize]*[pageSize]entry // nil if none is listed
	unlisted           entry
	contractions       map[string]entry
	longestContraction int // in bytes
	weights            []weight
	common             [maxLevels]weight // of a lowercase letter without an accent
}

// lookup returns the entry of a character, without the flag listed if it has none.
func (t *table) lookup(c rune) entry {
	if page := t.pages[c/pageSize]; page != nil {
		return page[c%pageSize]
	}
	return entry{}
}

func (t *table) slot(c rune) *entry {
	if t.pages[c/pageSize] == nil {
		t.pages[c/pageSize] = new([pageSize]entry)
	}
	return &t.pages[c/pageSize][c%pageSize]
}

func (t *table) weightsOf(e entry, level int) []weight {
	return t.weights[e.start+uint32(e.bounds[level]) : e.start+uint32(e.bounds[level+1])]
}

// loadTable decodes an embedded file.
func loadTable(file string, l library) *table {
	t := &table{library: l, contractions: map[string]entry{}}
	in := listReader{data: decompress(file)}
	var levelOf []uint8 // for each weight
	for len(in.data) > 0 {
		text := in.next(0)
		trait := in.next(1)[0]
		e := entry{start: uint32(len(t.weights)), flags: listed}
		if l == icu {
			e.combiningClass = uint8(trait)
		} else if trait == 1 {
			e.flags |= backward
		}
		for level := range l.levels() {
			ranks := in.next(2 + level)
			e.bounds[level+1] = e.bounds[level] + uint8(len(ranks))
			for _, rank := range ranks {
				t.weights = append(t.weights, weight(rank))
				levelOf = append(levelOf, uint8(level))
			}
		}
		t.add(text, e)
	}

	// The codes depend on all ranks of a level, so they replace the ranks only now.
	var codes [maxLevels][]weight
	for i, rank := range t.weights {
		for len(codes[levelOf[i]]) <= int(rank) {
			codes[levelOf[i]] = append(codes[levelOf[i]], 0)
		}
	}
	for level := range l.levels() {
		assignCodes(codes[level], t.printableRanks(level))
	}
	for i, rank := range t.weights {
		t.weights[i] = codes[levelOf[i]][rank]
	}
	for level := range l.levels() {
		t.common[level] = t.weightsOf(t.lookup('a'), level)[0]
	}
	return t
}

// add requires that contractions follow their characters.
func (t *table) add(text []rune, e entry) {
	switch len(text) {
	case 0:
		e.flags &^= listed
		t.unlisted = e
	case 1:
		*t.slot(text[0]) = e
	default:
		t.contractions[string(text)] = e
		t.longestContraction = max(t.longestContraction, len(string(text)))
		t.slot(text[0]).flags |= startsContraction
		for _, c := range text[1:] {
			t.slot(c).flags |= continuesContraction
		}
	}
}

// printableRanks returns the sorted ranks of the printable ASCII characters at a level.
func (t *table) printableRanks(level int) (ranks []weight) {
	for c := rune(' '); c < utf8.RuneSelf-1; c++ {
		ranks = append(ranks, t.weightsOf(t.lookup(c), level)...)
	}
	slices.Sort(ranks)
	return slices.Compact(ranks)
}

// assignCodes fills in a code for each rank. The short ranks get one byte, and those between them two
// or three. The first byte is never one of the markers in key.go.
func assignCodes(codes, short []weight) {
	first, rank := weight(endOfLevel+1), weight(0)
	for _, end := range append(short, weight(len(codes))) {
		length, shift := weight(2), 16
		if end-rank > 1<<8 {
			length, shift = 3, 8
		}
		for code := first << 24; rank < end; rank++ {
			codes[rank] = code | length
			first = code>>24 + 1
			code += 1 << shift
		}
		if int(rank) < len(codes) {
			codes[rank] = first<<24 | 1
			first++
			rank++
		}
	}
	if first > skippedElement {
		panic("collation: a table has too many weights")
	}
}

func decompress(file string) []byte {
	in, err := gzip.NewReader(strings.NewReader(file))
	if err != nil {
		panic(err) // the file is embedded
	}
	data, err := io.ReadAll(in)
	if err != nil {
		panic(err)
	}
	return data
}

// listReader decodes the lists of a file.
type listReader struct {
	data     []byte
	previous [2 + maxLevels][]int32
}

// next reads the list that has the given index in an entry. The result is valid until the next entry.
func (r *listReader) next(index int) []int32 {
	length, size := binary.Uvarint(r.data)
	r.data = r.data[size:]
	for len(r.previous[index]) < int(length) {
		r.previous[index] = append(r.previous[index], 0)
	}
	list := r.previous[index][:length]
	for i := range list {
		delta, size := binary.Varint(r.data)
		r.data = r.data[size:]
		list[i] += int32(delta)
	}
	return list
}
