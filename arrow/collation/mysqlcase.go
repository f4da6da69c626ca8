package collation

import (
	"bufio"
	"slices"
	"strings"
	"sync"
)

// casesFolder is the folder of mysqlFile that has a text file for each Cases. A line has the distance of a
// character from that of the previous line, and then the distances to its lower and its upper case.
const casesFolder = "case/"

// Cases has the results of MySQL's functions lower and upper. Each collation has those of the version of
// Unicode for which it was made, within its character set.
type Cases struct{ lower, upper map[rune]rune }

// Lower returns s in small letters.
func (c *Cases) Lower(s string) string { return convertCase(c.lower, s) }

// Upper returns s in capitals.
func (c *Cases) Upper(s string) string { return convertCase(c.upper, s) }

func convertCase(distances map[rune]rune, s string) string {
	return strings.Map(func(r rune) rune { return r + distances[r] }, s)
}

// CasesOf returns the cases of a collation of MySQL or MariaDB, even if Named refuses it. It returns nil
// for any other name.
func CasesOf(name string) *Cases {
	if !IsMySQL(name) {
		return nil
	}
	charset, rules, _ := strings.Cut(name, "_")
	table := "general"
	switch has := func(word string) bool { return strings.Contains(rules, word) }; {
	case caseTables()[name] != nil:
		table = name
	case slices.Contains(legacyCharsets, charset):
		table = charset
	case has("uca1400_turkish"):
		table = "uca1400_turkish"
	case has("uca1400"):
		table = "uca1400"
	case has("0900"):
		table = "0900"
	case has("520"), has("myanmar"):
		table = "520"
	case has("turkish"):
		table = "turkish"
	}
	return caseTables()[table]()
}

// caseTables returns a function for each file in casesFolder, which decodes it once.
var caseTables = sync.OnceValue(func() map[string]func() *Cases {
	tables := map[string]func() *Cases{}
	for _, f := range mysqlArchive().File {
		if name, ok := strings.CutPrefix(f.Name, casesFolder); ok {
			tables[name] = sync.OnceValue(func() *Cases { return decodeCases(bufio.NewScanner(must(f.Open()))) })
		}
	}
	return tables
})

func decodeCases(lines *bufio.Scanner) *Cases {
	c := &Cases{lower: map[rune]rune{}, upper: map[rune]rune{}}
	for r := rune(0); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		r += number(fields[0])
		c.lower[r], c.upper[r] = number(fields[1]), number(fields[2])
	}
	return must(c, lines.Err())
}
