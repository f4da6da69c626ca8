// Package numeric implements PostgreSQL's numeric: exact numbers with up to 131,072 digits before
// the decimal point and 16,383 after it, as well as NaN and the two infinities.
//
// Each value has its own scale, the number of digits that it shows after the point. 1.5 and 1.50
// are equal, but print differently. Sums and products are exact. The scale of a quotient, root,
// power or logarithm follows PostgreSQL 15's rules, which keep at least 16 significant digits.
//
// Package decimal is the faster alternative for columns with one scale and at most 38 digits.
//
// # Encodings
//
// The physical value of a column is cheap to convert to 128 bits, but does not sort:
//
//	class        1 byte; see the constants in encoding.go
//	scale        2 bytes, big-endian
//	coefficient  the magnitude, big-endian, without leading zeros
//
// The sort key consists of the class, the position of the first digit, and the decimal digits
// without trailing zeros. For a negative number, the last two are complemented. Both encodings are
// part of the stored format.
package numeric
