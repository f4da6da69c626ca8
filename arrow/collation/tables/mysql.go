//go:build ignore

// This program writes mysql.zip. It takes MySQL's weights from Vitess, and MariaDB's weights and
// the case mappings from running servers, with the client mariadb. Vitess is too large to be a
// dependency, so run the program in a module of its own:
//
//	cd $(mktemp -d) && cp $SABOT/arrow/collation/tables/mysql.go . && go mod init tables
//	go get vitess.io/vitess/go/mysql/collations/colldata@v0.24.4
//	go run mysql.go MYSQL_SOCKET MARIADB_SOCKET allkeys.txt \
//		> $SABOT/arrow/collation/tables/mysql.zip
//
// Unicode's file allkeys.txt only supplies the list of contractions, which is the same in the
// versions 13 to 15. Package collation describes the formats, in mysqltable.go and mysqlcase.go.
package main

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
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
		w := must(archive.Create(name))
		if base != "" {
			fmt.Fprintln(w, "base", base)
		}
		write(w, lines, baseLines)
	}
	unicodeLines := func(rules string) []line {
		return vitessLines(colldata.Lookup(env.LookupByName("utf8mb4_"+rules)), unicode.MaxRune)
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
			add(c.Name(), "", vitessLines(c, 0xFFFF), nil)
		}
	}
	mysql, mariaDB := server(os.Args[1]), server(os.Args[2])
	writeUCA1400(must(archive.Create("uca1400_as_cs")), mariaDB, string(must(os.ReadFile(os.Args[3]))))
	for _, row := range mysql.query(`select character_set_name, default_collate_name
		from information_schema.character_sets where character_set_name not regexp '^(utf|ucs|binary)' order by 1`) {
		writeCases(archive, row[0], mysql, row[1])
	}
	for _, name := range []string{"latin2_czech_cs", "cp1250_czech_cs", "gb18030_unicode_520_ci"} {
		writeCases(archive, name, mysql, name)
	}
	writeCases(archive, "general", mysql, "utf32_general_ci")
	writeCases(archive, "turkish", mysql, "utf32_turkish_ci")
	writeCases(archive, "520", mysql, "utf32_unicode_520_ci")
	writeCases(archive, "0900", mysql, "utf8mb4_0900_ai_ci")
	writeCases(archive, "uca1400", mariaDB, "utf32_uca1400_ai_ci")
	writeCases(archive, "uca1400_turkish", mariaDB, "utf32_uca1400_turkish_ai_ci")
	must(0, archive.Close())
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// server is the path of a socket.
type server string

func (s server) query(sql string) (rows [][]string) {
	client := exec.Command("mariadb", "--no-defaults", "--user=root", "--socket="+string(s), "--skip-column-names")
	client.Stdin, client.Stderr = strings.NewReader(sql), os.Stderr
	for row := range strings.Lines(string(must(client.Output()))) {
		rows = append(rows, strings.Split(strings.TrimSuffix(row, "\n"), "\t"))
	}
	return rows
}

// writeCases records the results of lower and upper in a collation. Each letter is followed by spaces,
// because MySQL converts in place, and truncates a string that grows.
func writeCases(archive *zip.Writer, name string, from server, collation string) {
	charset, _, _ := strings.Cut(collation, "_")
	var rows []string
	for r := range rune(unicode.MaxRune + 1) {
		if unicode.In(r, unicode.Lu, unicode.Ll, unicode.Lt) || unicode.SimpleFold(r) != r || r < 0x500 {
			rows = append(rows, fmt.Sprintf("(%d)", r))
		}
	}
	w, previous := must(archive.Create("case/"+name)), int64(0)
	for _, row := range from.query(fmt.Sprintf(`set @@sql_mode = ''; create database if not exists cases; use cases;
		create temporary table t (n int primary key); insert into t values %s;
		select n, ord(convert(lower(s) using utf32)), ord(convert(upper(s) using utf32))
		from (select n, convert(char(n, 32, 32 using utf32) using %s) collate %s s from t) letters
		where ord(convert(s using utf32)) = n order by n`, strings.Join(rows, ","), charset, collation)) {
		number := func(i int) int64 { return must(strconv.ParseInt(row[i], 10, 32)) }
		if r, lower, upper := number(0), number(1), number(2); lower != r || upper != r {
			fmt.Fprintf(w, "%x %x %x\n", r-previous, lower-r, upper-r)
			previous = r
		}
	}
}

// writeUCA1400 writes the table of MariaDB's collation uca1400_as_cs.
func writeUCA1400(w io.Writer, from server, allKeys string) {
	const key = `concat(hex(weight_string(s level 1)), '0000', hex(weight_string(s level 2)), '0000',
		hex(weight_string(s level 3)))`
	const collate = " collate utf32_uca1400_nopad_as_cs s"
	parse := func(row []string) []weight { return elementsOf(must(hex.DecodeString(row[0]))) }
	characters := from.query(`create database if not exists cases; use cases; select ` + key + `
		from (select char(if(seq between 55296 and 57343, 0, seq) using utf32)` + collate + ` from seq_0_to_1114111) c`)
	t := newTable(unicode.MaxRune, func(r rune) ([]weight, bool) { return parse(characters[r]), utf8.ValidRune(r) })

	var contractions, queries []string
	for _, codes := range regexp.MustCompile(`(?m)^[0-9A-F]+( [0-9A-F]+)+`).FindAllString(allKeys, -1) {
		contractions = append(contractions, strings.ToLower(codes))
		queries = append(queries, fmt.Sprintf("select %s from (select char(0x%s using utf32)%s) c;", key,
			strings.ReplaceAll(codes, " ", "+0, 0x")+"+0", collate))
	}
	for i, row := range from.query(strings.Join(queries, "\n")) {
		contractions[i] = fmt.Sprintf("+ %s =%s\n", contractions[i], t.formOf(parse(row)))
	}
	write(w, t.lines, nil)
	must(io.WriteString(w, strings.Join(contractions, "")))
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

func vitessLines(c colldata.Collation, last rune) []line {
	return newTable(last, func(r rune) ([]weight, bool) { return weigh(c, r) }).lines
}

type table struct {
	lines []line // of all characters, followed by those of the artificial units
	units map[weight]rune
}

func newTable(last rune, weigh func(rune) ([]weight, bool)) *table {
	// The unit of a weight is the first character that has it, or the lower case of that character.
	weights := make([][]weight, last+1)
	t := &table{lines: make([]line, last+1), units: make(map[weight]rune, last)}
	for r := range last + 1 {
		if weights[r], t.lines[r].listed = weigh(r); len(weights[r]) == 1 {
			w := weights[r][0]
			if first, ok := t.units[w]; !ok || unicode.ToLower(first) == r {
				t.units[w] = r
			}
		}
	}
	for r := range last + 1 {
		if len(weights[r]) == 1 && t.units[weights[r][0]] == r {
			t.lines[r].isUnit, t.lines[r].weight = true, weights[r][0]
			continue
		}
		form := t.formOf(weights[r])
		t.lines[r].form = form
	}
	return t
}

// formOf returns the units of some weights. It adds artificial units as needed.
func (t *table) formOf(weights []weight) (form string) {
	for _, w := range weights {
		if _, ok := t.units[w]; !ok {
			t.units[w] = rune(len(t.lines))
			t.lines = append(t.lines, line{listed: true, isUnit: true, weight: w})
		}
		form += fmt.Sprintf(" %x", t.units[w])
	}
	return form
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
	must(out.WriteTo(w))
}
