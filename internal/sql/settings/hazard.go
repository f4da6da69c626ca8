package settings

import (
	"regexp"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// Hazard describes the strings that PostgreSQL would read differently under some setting. All other strings
// mean the same, so only these are refused.
type Hazard struct {
	Reading Reading
	Pattern *regexp.Regexp // means the same in Go and in SQL
	Message string         // with a remedy
}

// Reading is the way in which an operation reads a string.
type Reading uint8

// The readings.
const (
	AsDate Reading = iota // or as a timestamp
	AsZone                // alone, or at the end of a timestamp
	AsInterval
	AsArray
	AsBytes      // as in octet_length
	AsCharacters // as in length
)

// twoShortNumbers starts a date, as in 1/2/2024, also inside an array, a range or JSON.
const twoShortNumbers = `(^|[^-+0-9:./])[0-9][0-9]?[-/.,\s]+[0-9][0-9]?[-/.,\s]+[0-9]`

var (
	dayOrMonthFirst = regexp.MustCompile(twoShortNumbers)
	// dayOrYearFirst also matches the name of a month with a short year, as in 01-Feb-03 and Feb 1 03.
	dayOrYearFirst = regexp.MustCompile(twoShortNumbers + `|(^|[^0-9])([0-9][0-9]?[-/.,\s]*[A-Za-z]{3,9}|` +
		`[A-Za-z]{3,9}[-/.,\s]*[0-9][0-9]?[-/.,\s])[-/.,\s]*[0-9][0-9]?($|[^0-9:])`)
	// leadingMinus matches an interval whose only sign precedes several fields, as in -1 2:03:04.
	leadingMinus = regexp.MustCompile(`(^|[{,"'])[\s@]*-\s*[0-9.][-0-9.:]*(\s*[A-Za-z]+\s*|\s+)[0-9.]`)
	nullElement  = regexp.MustCompile(`[{,]\s*[Nn][Uu][Ll][Ll]\s*[,}]`)
	beyondASCII  = regexp.MustCompile(`[^\t\n\r -~]`)
	abbreviation = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)(^|[^a-z/])(` + strings.Join(calendar.Abbreviations(), "|") + `)($|[^a-z])`)
	})
)

// Hazards returns those of a style.
func (s Style) Hazards() (all []Hazard) {
	const writeISO = "write it as 2024-12-31, or use to_date(text, 'DD/MM/YYYY')"
	switch s.DateOrder {
	case "DMY":
		all = append(all, Hazard{AsDate, dayOrMonthFirst,
			"with DateStyle DMY, a date must start with its year: " + writeISO})
	case "YMD":
		all = append(all, Hazard{AsDate, dayOrYearFirst, "with DateStyle YMD, a year must have four digits: " + writeISO})
	}
	if s.OtherAbbreviations {
		all = append(all, Hazard{AsZone, abbreviation(), "the database has its own timezone_abbreviations: write an " +
			"offset, or a name such as Australia/Sydney"})
	}
	if s.Interval == "sql_standard" {
		all = append(all, Hazard{AsInterval, leadingMinus, "with IntervalStyle sql_standard, a leading minus applies " +
			"to all fields of an interval: give each field its own sign"})
	}
	if s.NoArrayNulls {
		all = append(all, Hazard{AsArray, nullElement, "with array_nulls off, NULL in the text of an array is a " +
			"string: put it in double quotes, or write ARRAY[NULL]"})
	}
	if s.Encoding != "" {
		message := "the database has the encoding " + s.Encoding + ", so this function takes only ASCII text"
		all = append(all, Hazard{AsBytes, beyondASCII, message})
		if s.Encoding == "SQL_ASCII" { // Each byte counts as a character.
			all = append(all, Hazard{AsCharacters, beyondASCII, message})
		}
	}
	return all
}
