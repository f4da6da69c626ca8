//go:build !linux

package node

// hugePages is a no-op outside Linux.
func hugePages(int64) {}
