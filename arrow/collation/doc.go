// Package collation orders strings as Postgres' deterministic collations do.
package collation
