//go:build !linux

package run

// hugePages is a no-op outside Linux.
func hugePages() {}
