//go:build !linux

package memlimit

// releaseProgram does nothing, because only on Linux does the binary count toward the limit.
func releaseProgram() {}
