package parser

import (
	"slices"
	"strings"
)

// missingFeatures lists the functions and types of common features of PostgreSQL that Sabot lacks. A name
// that ends in an underscore is a prefix. The table only improves errors, so it need not be complete.
var missingFeatures = []struct{ feature, names string }{
	{"text search", "tsvector tsquery regconfig regdictionary to_tsvector to_tsquery plainto_tsquery phraseto_tsquery " +
		"websearch_to_tsquery setweight ts_"},
	{"XML", "xml xpath xpath_exists xmlagg"},
	{"the extension intarray", "icount idx subarray uniq sort_asc sort_desc intset query_int"},
	{"the extension pg_trgm", "similarity word_similarity strict_word_similarity show_trgm"},
	{"the extension fuzzystrmatch", "soundex levenshtein metaphone dmetaphone"},
	{"the extension unaccent", "unaccent"},
	{"the extension hstore", "hstore akeys avals skeys svals hstore_"},
	{"the extension ltree", "ltree lquery nlevel subltree subpath"},
	{"the extension pgcrypto", "digest hmac crypt gen_salt gen_random_bytes pgp_"},
	{"the extension uuid-ossp", "uuid_generate_"},
	{"the extension tablefunc", "crosstab"},
	{"the extension PostGIS", "geometry geography st_"},
	{"the extension pgvector", "vector halfvec cosine_distance l2_distance"},
}

// MissingFeature returns the unsupported feature of PostgreSQL to which the name of a function or a type
// belongs, such as "text search", or "".
func MissingFeature(name string) string {
	matches := func(known string) bool {
		return name == known || (strings.HasSuffix(known, "_") && strings.HasPrefix(name, known))
	}
	for _, f := range missingFeatures {
		if slices.ContainsFunc(strings.Fields(f.names), matches) {
			return f.feature
		}
	}
	return ""
}
