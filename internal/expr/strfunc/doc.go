// Package strfunc implements the string algorithms behind scalar functions: the translation of LIKE
// to RE2, templates for numbers, quoting, encodings and URLs. Where PostgreSQL 15 has the same
// function, the results match.
//
// The functions work on single values. Package kernel checks types and applies them to columns.
package strfunc
