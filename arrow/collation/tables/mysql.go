//go:build ignore

// This program writes mysql.zip from the collations of Vitess. That module is too large to be a
// dependency, so run it in a module of its own:
//
//	cd $(mktemp -d) && cp $SABOT/arrow/collation/tables/mysql.go . && go mod init tables
//	go get vitess.io/vitess/go/mysql/collations/colldata@v0.24.4
//	go run mysql.go > $SABOT/arrow/collation/tables/mysql.zip
//
// Package collation describes the format, in mysqltable.go.
package main

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"vitess.io/vitess/go/mysql/collations"
	"vitess.io/vitess/go/mysql/collations/colldata"
)

// tailorings are the variants of unicode_ci that have no contractions.
const tailorings = "esperanto estonian german2 icelandic latvian persian polish roman romanian slovenian spanish " +
	"swedish turkish vietnamese"

type weight struct{ primary, secondary, tertiary uint32 }

// line is what a table says about a character: its weight if it is a unit, and else its form.
type line struct {
	listed, isUnit bool
	weight         weight
	form           string
}

func main() {
	env := collations.MySQL8()
	archive := zip.NewWriter(os.Stdout)
	add := func(name, base string, lines, baseLines []line) {
		w, err := archive.Create(name)
		if err != nil {
			log.Fatal(err)
		}
		if base != "" {
			fmt.Fprintln(w, "base", base)
		}
		write(w, lines, baseLines)
	}
	unicodeLines := func(rules string) []line {
		return linesOf(colldata.Lookup(env.LookupByName("utf8mb4_"+rules)), unicode.MaxRune)
	}
	for _, rules := range []string{"general_ci", "unicode_520_ci", "0900_ai_ci", "0900_as_ci", "0900_as_cs"} {
		add(rules, "", unicodeLines(rules), nil)
	}
	root := unicodeLines("unicode_ci")
	add("unicode_ci", "", root, nil)
	for language := range strings.FieldsSeq(tailorings) {
		add(language+"_ci", "unicode_ci", unicodeLines(language+"_ci"), root)
	}
	all := colldata.All(env)
	slices.SortFunc(all, func(a, b colldata.Collation) int { return strings.Compare(a.Name(), b.Name()) })
	for _, c := range all {
		// In latin7, the servers' ORDER BY disagrees with their comparisons about the weight of the padding.
		isInconsistent := strings.HasPrefix(c.Name(), "latin7_") && c.Name() != "latin7_bin"
		if c.Charset().MaxWidth() == 1 && c.Name() != "binary" && !isInconsistent {
			add(c.Name(), "", linesOf(c, 0xFFFF), nil)
		}
	}
	if err := archive.Close(); err != nil {
		log.Fatal(err)
	}
}

// weigh returns the weights of a character, and false if the character set lacks it.
func weigh(c colldata.Collation, r rune) ([]weight, bool) {
	if !utf8.ValidRune(r) {
		return nil, false
	}
	encoded := make([]byte, 4)
	n := c.Charset().EncodeRune(encoded, r)
	if n <= 0 {
		return nil, false
	}
	if back, _, _ := c.Charset().DecodeRune(encoded[:n]); back != r {
		return nil, false
	}
	key := c.WeightString(nil, encoded[:n], 0)
	switch {
	case r == 0xFFFF && len(key) == 0: // Vitess ignores it in UCA 4.0, but the servers give it an implicit weight
		return elementsOf([]byte{0xFB, 0xC1, 0xFF, 0xFF}), true
	case c.Charset().MaxWidth() == 1:
		return []weight{{primary: uint32(key[0]) + 1}}, true
	case strings.HasSuffix(c.Name(), "_general_ci"):
		return []weight{{primary: uint32(binary.BigEndian.Uint16(key)) + 1}}, true
	}
	return elementsOf(key), true
}

// elementsOf recovers the collation elements from the levels of a UCA sort key.
func elementsOf(key []byte) (elements []weight) {
	var levels [3][]uint32
	level := 0
	for ; len(key) > 0; key = key[2:] {
		switch w := uint32(binary.BigEndian.Uint16(key)); {
		case w == 0:
			level++
		case level == 0 && w >= 0xFC00:
			levels[0] = append(levels[0], 0x900000+w)
		case level == 0 && w >= 0xFB00 && len(key) >= 4: // an implicit weight has two halves
			key = key[2:]
			levels[0] = append(levels[0], 0x10000+(w-0xFB00)<<15+uint32(binary.BigEndian.Uint16(key))&0x7FFF)
		default:
			levels[level] = append(levels[level], w)
		}
	}
	const unaccented = 0x20
	primaries := levels[0]
	for i, secondary := range levels[1] {
		w := weight{secondary: secondary}
		if secondary == unaccented {
			w.primary, primaries = primaries[0], primaries[1:]
		}
		if level == 2 {
			w.tertiary = levels[2][i]
		}
		elements = append(elements, w)
	}
	if (level > 0 && len(primaries) > 0) || (level == 2 && len(levels[1]) != len(levels[2])) {
		log.Fatalf("the levels %x do not align", levels)
	}
	for _, primary := range primaries {
		elements = append(elements, weight{primary: primary})
	}
	return elements
}

// linesOf returns the lines of all characters, followed by those of the artificial units.
func linesOf(c colldata.Collation, last rune) []line {
	// The unit of a weight is the first character that has it, or the lower case of that character.
	weights := make([][]weight, last+1)
	lines := make([]line, last+1)
	units := make(map[weight]rune, last)
	for r := range last + 1 {
		if weights[r], lines[r].listed = weigh(c, r); len(weights[r]) == 1 {
			w := weights[r][0]
			if first, ok := units[w]; !ok || unicode.ToLower(first) == r {
				units[w] = r
			}
		}
	}
	for r := range last + 1 {
		if len(weights[r]) == 1 && units[weights[r][0]] == r {
			lines[r].isUnit, lines[r].weight = true, weights[r][0]
			continue
		}
		for _, w := range weights[r] {
			if _, ok := units[w]; !ok {
				units[w] = rune(len(lines))
				lines = append(lines, line{listed: true, isUnit: true, weight: w})
			}
			lines[r].form += fmt.Sprintf(" %x", units[w])
		}
	}
	log.Printf("%s: %d artificial units", c.Name(), len(lines)-len(weights))
	return lines
}

// write writes the lines that differ from the base, and merges those of consecutive characters.
func write(w io.Writer, lines, base []line) {
	var out bytes.Buffer
	isNew := func(r int) bool { return lines[r].listed && (r >= len(base) || lines[r] != base[r]) }
	previous := 0
	for r := 0; r < len(lines); r++ {
		if !isNew(r) {
			continue
		}
		first, next := r, lines[r]
		for ; r+1 < len(lines) && isNew(r+1); r++ {
			if next.isUnit {
				next.weight.primary++
			}
			if lines[r+1] != next {
				break
			}
		}
		fmt.Fprintf(&out, "%x %x", first-previous, r-first+1)
		previous = r + 1
		if l := lines[first]; l.isUnit {
			fmt.Fprintf(&out, " : %x %x %x\n", l.weight.primary, l.weight.secondary, l.weight.tertiary)
		} else {
			fmt.Fprintf(&out, " =%s\n", l.form)
		}
	}
	if _, err := out.WriteTo(w); err != nil {
		log.Fatal(err)
	}
}
