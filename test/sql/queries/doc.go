// Package queries tests one-off queries of files, and of the views of jobs in a bucket.
package queries
