package collation

import (
	"fmt"
	"slices"
	"strings"
)

// These locales use their library's default order unchanged.
var (
	icuLanguages = []string{"und", "root", "de", "en", "fr", "id", "it", "ms", "nl", "pt"}
	glibcLocales = []string{
		"de_AT", "de_CH", "de_DE", "en_AU", "en_GB", "en_IE", "en_IN", "en_NZ", "en_SG", "en_US", "en_ZA",
		"fr_BE", "fr_CH", "fr_FR", "id_ID", "it_IT", "nl_BE", "nl_NL", "pt_BR", "pt_PT", "ru_RU",
	}
)

// Named returns the collation that has this name in Postgres, MySQL or MariaDB. For an ICU locale,
// such as that of a database, append "-x-icu". Names of the same collation give the same pointer. It
// returns an error for a collation whose order this package cannot match.
func Named(name string) (*Collation, error) {
	switch name {
	case "C", "POSIX", "ucs_basic":
		return byteOrder, nil
	case "pg_c_utf8", "pg_unicode_fast":
		return codePointOrder, nil
	case "unicode":
		return icuRoot, nil
	}
	if IsMySQL(name) && mysqlCollations()[name] != nil {
		return mysqlCollations()[name], nil
	}
	if locale, ok := strings.CutSuffix(name, "-x-icu"); ok && hasRootOrder(locale) {
		return icuRoot, nil
	}
	locale, encoding, hasEncoding := strings.Cut(name, ".")
	isUTF8 := !hasEncoding || strings.EqualFold(encoding, "utf8") || strings.EqualFold(encoding, "utf-8")
	switch {
	case isUTF8 && locale == "C":
		return codePointOrder, nil
	case isUTF8 && slices.Contains(glibcLocales, locale):
		return glibcRoot, nil
	}
	return nil, fmt.Errorf(`the collation %q is not supported: write COLLATE "C" to order by bytes, `+
		`or COLLATE "en-US-x-icu" for the default order of Unicode`, name)
}

// hasRootOrder reports whether an ICU locale, such as "en-US" or "en_US.UTF-8", has the root collation.
// Anything after the region may select another order, as in en-US-u-kn.
func hasRootOrder(locale string) bool {
	locale = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(locale), ".utf-8"), ".utf8")
	language, region, _ := strings.Cut(strings.ReplaceAll(locale, "_", "-"), "-")
	if language == "fr" && region == "ca" { // compares accents from right to left
		return false
	}
	return slices.Contains(icuLanguages, language) && len(region) <= len("150") && !strings.Contains(region, "-")
}
