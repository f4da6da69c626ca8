// Package rank implements top-N, deduplication and OVER.
package rank
