// Package arrow groups the packages that work on Apache Arrow columns. Start with types, which
// lists the column types, and vector, which reads and builds columns. The package has no code, so
// its name never conflicts with Apache's.
package arrow
