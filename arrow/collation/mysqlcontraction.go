package collation

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// contraction is a sequence of characters that has weights of its own, such as a Thai vowel and the
// consonant that sorts before it. Its second character is never in ASCII.
type contraction struct{ text, form string }

func (t *weightTable) addContraction(c contraction) {
	if t.contractions == nil {
		t.contractions = map[rune][]contraction{}
	}
	first, _ := utf8.DecodeRuneInString(c.text)
	t.contractions[first] = append(t.contractions[first], c)
	slices.SortFunc(t.contractions[first], func(a, b contraction) int { return len(b.text) - len(a.text) })
}

// mayContract is a cheap necessary condition for a contraction at s[i].
func (t *weightTable) mayContract(s string, i int) bool {
	return t.contractions != nil && i+1 < len(s) && s[i+1] >= utf8.RuneSelf
}

// contractionAt returns the longest contraction with which s begins.
func (t *weightTable) contractionAt(s string) (contraction, bool) {
	first, _ := utf8.DecodeRuneInString(s)
	for _, c := range t.contractions[first] {
		if strings.HasPrefix(s, c.text) {
			return c, true
		}
	}
	return contraction{}, false
}

// separateContractions inserts an ignored character between the units in form[start:] that happen to
// spell a contraction. Otherwise the form would have other weights than its string.
func (t *weightTable) separateContractions(form []byte, start int) []byte {
	const ignored = 0x01
	for i := start; t.contractions != nil && i < len(form); {
		rest := unsafeString(form[i:])
		_, size := decodeUnit(rest)
		i += size
		if !t.mayContract(rest, 0) {
			continue
		}
		if _, ok := t.contractionAt(rest); ok {
			form = slices.Insert(form, i, ignored)
		}
	}
	return form
}
