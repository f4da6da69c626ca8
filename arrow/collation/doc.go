// Package collation compares strings as the collations of Postgres and MySQL do. For Postgres'
// deterministic collations, it implements three orders:
//
//   - "C" and "C.utf8" compare bytes.
//   - "en-US-x-icu" is the root collation of ICU 72, which covers the characters of Unicode 15.
//     Spaces and punctuation sort before digits and letters, so "a c" precedes "ab".
//   - "en_US.utf8" is the default order of glibc 2.36, whose table dates from glibc 2.28. Spaces,
//     punctuation and most symbols only break ties, so "ab" precedes "a c".
//
// Named maps the names of other locales to these orders if they are the same, and refuses the rest.
//
// # Algorithm
//
// Both linguistic orders are variants of the Unicode Collation Algorithm. A table gives each
// character, and each contraction of several characters, a list of weights for each level: base
// letters, accents, case, and in glibc a fourth level for the characters that the others ignore.
// Strings are compared level by level, and then by their bytes, as Postgres does. A sort key is
//
//	primary weights, 0, secondary, 0, tertiary, 0, [quaternary, 0,] the string
//
// with runs of the most common secondary and tertiary weight compressed. For ASCII text, the key is
// about twice as long as the string in ICU's order, and three times in glibc's.
//
// The tables record the weights that the two libraries return. A table is decoded on first use, and
// takes up to 5 MB of memory. Keys are stored in state, so neither tables nor encoding may change
// without a new bucket format.
//
// # Other characters and versions
//
// In ICU's order, unassigned and private-use characters sort by code point after all letters, and
// each invalid byte sorts as U+FFFD. Other versions of ICU differ from this package for characters
// that are new in either, and for the symbols and Han characters that Unicode has moved.
//
// In glibc's order, characters without weights, and invalid bytes, count only at the fourth level.
// They include Hangul syllables, the Han extensions, and everything newer than Unicode 9. Before
// version 2.28, glibc had a different order, and so do other C libraries.
//
// The package supports none of Postgres' tailorings, options such as numeric order, or
// nondeterministic collations.
//
// # MySQL
//
// Most collations of MySQL and MariaDB are not deterministic: they consider strings equal that
// differ in case, accents or trailing spaces. AppendKeyForm maps equal strings to one of them. The
// package lacks the languages that have contractions, such as the Czech ch, and those of the 0900
// and uca1400 collations. The weights come from Vitess and from MariaDB's answers; see
// mysqltable.go. CasesOf returns the servers' case mappings.
package collation
