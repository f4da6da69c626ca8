// Package text parses and formats values as JSON, CSV fields and plain strings. Files, messages,
// casts and type inference share it, so that they agree on which input is valid.
//
// In JSON output, each row is an object, timestamps are RFC 3339 with microseconds, decimals are
// numbers with all their digits, and binary values are base64. NaN and the infinities are null.
package text
