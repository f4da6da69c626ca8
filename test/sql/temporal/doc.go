// Package temporal compares time expressions with PostgreSQL.
package temporal
