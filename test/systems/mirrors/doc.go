// Package mirrors mirrors PostgreSQL databases through migrations and kills, and compares the
// destinations with the source.
package mirrors
