// Package text writes columns as JSON and text, and splits CSV records (RFC 4180). The text form of
// each column type is defined in package types.
//
// In JSON output, each row is an object. Numeric types are numbers, with all digits for decimals,
// and null for NaN and the infinities. Other types are strings in their text form.
package text
