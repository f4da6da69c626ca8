package collation

import (
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// The character sets of MySQL and MariaDB. The Unicode ones share their tables of weights.
var (
	unicodeCharsets = []string{"utf8mb4", "utf8mb3", "utf8", "utf16", "utf16le", "utf32", "ucs2"}
	legacyCharsets  = strings.Fields("armscii8 ascii big5 cp1250 cp1251 cp1256 cp1257 cp850 cp852 cp866 cp932 dec8 " +
		"eucjpms euckr gb18030 gb2312 gbk geostd8 greek hebrew hp8 keybcs2 koi8r koi8u latin1 latin2 latin5 latin7 " +
		"macce macroman sjis swe7 tis620 ujis")
)

// IsMySQL reports whether a name has the form of a collation of MySQL or MariaDB, even if Named
// refuses it.
func IsMySQL(name string) bool {
	charset, _, ok := strings.Cut(name, "_")
	return ok && (slices.Contains(unicodeCharsets, charset) || slices.Contains(legacyCharsets, charset))
}

// CoercibleBinary names the collation of text that MySQL extracts from JSON. It compares as
// utf8mb4_bin does, but yields to the collation of any other operand, as a literal would.
const CoercibleBinary = "utf8mb4_coercible_bin"

// Combine returns the collation in which MySQL compares two columns whose collations differ. It
// reports false if MySQL refuses the mix, or if one of the collations is not MySQL's.
func Combine(a, b string) (string, bool) {
	switch {
	case a == CoercibleBinary:
		return b, true
	case b == CoercibleBinary:
		return a, true
	case !IsMySQL(a) || !IsMySQL(b):
		return "", false
	}
	for range 2 {
		own, _, _ := strings.Cut(a, "_")
		other, _, _ := strings.Cut(b, "_")
		switch {
		case own == other:
			if strings.HasSuffix(a, "_bin") && !strings.HasSuffix(b, "_bin") {
				return a, true
			}
		case other == "ascii", own == "utf8mb4" && other == "utf8mb3",
			slices.Contains(unicodeCharsets, own) && !slices.Contains(unicodeCharsets, other):
			return a, true
		}
		a, b = b, a
	}
	return "", false
}

// mysqlRules is the part of a Collation that only those of MySQL have.
type mysqlRules struct {
	weights   func() *weightTable
	padsSpace bool // strings compare as if the shorter one were padded with spaces
	isUTF8    bool
	// likeTellsEmoji is set if all characters beyond U+FFFF are equal, except in LIKE.
	likeTellsEmoji bool
}

// mysqlCollations returns the collations by name. Each table is decoded on first use.
var mysqlCollations = sync.OnceValue(func() map[string]*Collation {
	all := map[string]*Collation{}
	add := func(name string, rules mysqlRules) {
		rules.isUTF8 = strings.HasPrefix(name, "utf8")
		rules.padsSpace = !strings.Contains(name, "_0900_")
		all[name] = &Collation{name: name, mysql: &rules}

		// MariaDB has a variant without padding, such as utf8mb4_general_nopad_ci.
		if strings.Contains(name, "_uca1400_") {
			name = strings.Replace(name, "_uca1400_", "_uca1400_nopad_", 1)
		} else {
			at := strings.LastIndexByte(name, '_')
			name = name[:at] + "_nopad" + name[at:]
		}
		unpadded := rules
		unpadded.padsSpace = false
		all[name] = &Collation{name: name, mysql: &unpadded}
	}
	tables := weightTables()
	tables["bin"] = sync.OnceValue(func() *weightTable { return newWeightTable().indexed() })
	// There is no uca1400_ai_cs, in which MariaDB ignores an accent only if no capital follows it.
	allLevels := tables["uca1400_as_cs"]
	tables["uca1400_as_ci"] = sync.OnceValue(func() *weightTable { return allLevels().withFurtherLevels(1) })
	tables["uca1400_ai_ci"] = sync.OnceValue(func() *weightTable { return allLevels().withFurtherLevels(0) })
	for name, weights := range tables {
		rules := mysqlRules{weights: weights}
		if IsMySQL(name) {
			add(name, rules)
			continue
		}
		isUCA400 := name != "bin" && name != "general_ci" && !strings.ContainsAny(name, "0123456789")
		rules.likeTellsEmoji = isUCA400
		for _, charset := range unicodeCharsets {
			add(charset+"_"+name, rules)
		}
	}
	for _, charset := range unicodeCharsets {
		all[charset+"_nopad_bin"].mysql = nil // the order of code points, which is that of their bytes
	}
	all[CoercibleBinary] = &Collation{name: CoercibleBinary, mysql: all["utf8mb4_bin"].mysql}
	all["utf8mb4_0900_bin"] = &Collation{name: "utf8mb4_0900_bin"}
	return all
})

// IsDeterministic reports whether only identical strings are equal. The methods for key forms and
// for matching require a collation that is not deterministic.
func (c *Collation) IsDeterministic() bool { return c.mysql == nil }

// AppendKeyForm appends the representative of all strings that equal s. It is its own key form.
func (c *Collation) AppendKeyForm(dst []byte, s string) []byte {
	t, start := c.mysql.weights(), len(dst)
	dst = t.appendForm(dst, s)
	for c.mysql.padsSpace && len(dst) > start && dst[len(dst)-1] == t.space {
		dst = dst[:len(dst)-1]
	}
	return t.separateContractions(dst, start)
}

// LikeClass returns the representative of the characters that r matches in a pattern of LIKE. LIKE
// compares single characters, so ß does not match ss even where the two strings are equal.
func (c *Collation) LikeClass(r rune) rune {
	t := c.mysql.weights()
	e := t.lookup(r)
	if e.isUnit || isIdeograph(r) || (r > 0xFFFF && c.mysql.likeTellsEmoji) {
		return r
	}
	unit, size := decodeUnit(e.form)
	if size > 0 && size == len(e.form) && unit <= unicode.MaxRune && !isIdeograph(unit) {
		return unit
	}
	return t.classes()[e.form]
}

// isIdeograph reports whether the servers compute the weight of a character instead of storing it. In
// LIKE, it then matches only itself, and not the radical or the compatibility form that equals it.
func isIdeograph(r rune) bool { return r >= 0x3400 && unicode.Is(unicode.Unified_Ideograph, r) }

// Index returns the position of the first substring of s that equals sub, counted in characters
// from 1, or 0 if there is none. Like the server, it tries only the substrings that are as long as
// sub in the collation's character set. So in UTF-8, u does not occur in Müller.
func (c *Collation) Index(s, sub string) int {
	t := c.mysql.weights()
	want := t.appendForm(nil, sub)
	length := utf8.RuneCountInString(sub)
	var form []byte
	for position := 1; ; position++ {
		end := len(sub)
		if !c.mysql.isUTF8 {
			end = offsetOf(s, length)
		}
		if end > len(s) {
			return 0
		}
		if end == len(s) || utf8.RuneStart(s[end]) {
			if form = t.appendForm(form[:0], s[:end]); string(form) == string(want) {
				return position
			}
		}
		_, size := utf8.DecodeRuneInString(s)
		s = s[size:]
	}
}

// offsetOf returns the size of the first n characters of s, or more than len(s) if it has fewer.
func offsetOf(s string, n int) (offset int) {
	for range n {
		_, size := utf8.DecodeRuneInString(s[min(offset, len(s)):])
		offset += max(1, size)
	}
	return offset
}

// Under PAD SPACE, the end of a string sorts like an endless run of spaces. So a space precedes
// the end exactly if the next other character is below a space, as a tab is. In a sort key, one of
// these marks follows each weight of a space, and the end counts as a space too.
const (
	beforeLower byte = iota
	atEnd
	beforeHigher
)

// appendKey appends a sort key, which is equal exactly for equal strings. It has three bytes for
// each primary weight, and then two for each weight of any further level.
func (r *mysqlRules) appendKey(dst []byte, s string) []byte {
	t := r.weights()
	var formBuffer [128]byte
	form := unsafeString(t.appendForm(formBuffer[:0], s))
	space, spaces := t.lookup(rune(t.space)).weight.primary, 0
	for rest := form; rest != ""; {
		unit, size := decodeUnit(rest)
		rest = rest[size:]
		switch primary := t.lookup(unit).weight.primary; {
		case primary == 0: // an accent, which counts only at the next level
		case primary == space && r.padsSpace:
			spaces++
		default:
			mark := beforeHigher
			if primary < space {
				mark = beforeLower
			}
			for ; spaces > 0; spaces-- {
				dst = append(appendPrimary(dst, space), mark)
			}
			dst = appendPrimary(dst, primary)
		}
	}
	if r.padsSpace {
		dst = append(appendPrimary(dst, space), atEnd)
	}
	for level := range t.furtherLevels {
		dst = append(dst, 0, 0, 0)
		// At these levels, no weight is below that of a space. Omitting the padding thus keeps the order.
		padding, end := t.lookup(rune(t.space)).weight.further[level], len(dst)
		for rest := form; rest != ""; {
			unit, size := decodeUnit(rest)
			rest = rest[size:]
			w := t.lookup(unit).weight.further[level]
			dst = append(dst, byte(w>>8), byte(w))
			if w != padding || !r.padsSpace {
				end = len(dst)
			}
		}
		dst = dst[:end]
	}
	return dst
}

func appendPrimary(dst []byte, w uint32) []byte { return append(dst, byte(w>>16), byte(w>>8), byte(w)) }
