// Package join implements stream, as-of and lookup joins.
package join
