package collation

import (
	"slices"
	"unicode"
)

// withFurtherLevels derives the table of a collation that has only the first n levels after the
// primary one. Units whose weights have become equal merge into one.
func (t *weightTable) withFurtherLevels(n int) *weightTable {
	reduce := func(w unitWeight) unitWeight {
		clear(w.further[n:])
		return w
	}
	units := map[unitWeight]rune{}
	offer := func(r rune, w unitWeight) {
		if rival, ok := units[reduce(w)]; !ok || t.isPlainer(r, rival) {
			units[reduce(w)] = r
		}
	}
	for r, e := range t.characters {
		if e.isUnit {
			offer(r, e.weight)
		}
	}
	// A range must stay whole, so its units prevail.
	for _, s := range t.ranges {
		for w := range units {
			offset := int64(w.primary) - int64(s.weight.primary)
			if s.isUnit && 0 <= offset && offset <= int64(s.last-s.first) && w.further == reduce(s.weight).further {
				units[w] = s.first + rune(offset)
			}
		}
	}
	convertForm := func(form string) (converted string) {
		for form != "" {
			unit, size := decodeUnit(form)
			form = form[size:]
			w := reduce(t.lookup(unit).weight)
			if merged, ok := units[w]; ok {
				unit = merged
			}
			if w != (unitWeight{}) { // otherwise it is an accent, which no longer counts
				converted += encodeUnit(unit)
			}
		}
		return converted
	}

	derived := newWeightTable()
	derived.furtherLevels = n
	for r, e := range t.characters {
		if !e.isUnit {
			derived.characters[r] = character{form: convertForm(e.form)}
		} else if form := convertForm(encodeUnit(r)); form != encodeUnit(r) {
			derived.characters[r] = character{form: form}
		} else {
			derived.characters[r] = character{isUnit: true, weight: reduce(e.weight)}
		}
	}
	for _, s := range t.ranges {
		s.weight, s.form = reduce(s.weight), convertForm(s.form)
		derived.ranges = append(derived.ranges, s)
	}
	for _, contractions := range t.contractions {
		for _, c := range contractions {
			derived.addContraction(contraction{text: c.text, form: convertForm(c.form)})
		}
	}
	return derived.indexed()
}

// isPlainer orders two units that have the same primary weight: characters precede artificial units,
// and then small letters precede capitals and variants.
func (t *weightTable) isPlainer(a, b rune) bool {
	if (a > unicode.MaxRune) != (b > unicode.MaxRune) {
		return a < b
	}
	x, y := t.lookup(a).weight.further, t.lookup(b).weight.further
	return slices.Compare(x[:], y[:]) < 0
}
