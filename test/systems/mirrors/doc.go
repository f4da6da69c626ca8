// Package mirrors mirrors PostgreSQL databases through migrations and kills, and compares the
// destinations with the source. It also checks that the views of such a job do not harm each other.
package mirrors
