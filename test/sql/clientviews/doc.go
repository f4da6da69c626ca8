// Package clientviews tests the views that clients add to a running job, with files as its input.
// Package test/systems/mirrors tests them against Postgres.
package clientviews
