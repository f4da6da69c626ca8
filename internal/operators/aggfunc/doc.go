// Package aggfunc implements the aggregate functions.
package aggfunc
