// Package text implements the syntax of JSON (RFC 8259) and CSV (RFC 4180) for files, messages and
// type inference. The text form of each column type is defined in package types.
//
// The JSON scanner builds no tree and does not allocate. Its inner loops examine eight bytes at a
// time (SWAR, SIMD within a register).
//
// In JSON output, each row is an object. Numeric types are numbers, with all digits for decimals,
// and null for NaN and the infinities. Other types are strings in their text form.
package text
