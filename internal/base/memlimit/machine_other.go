//go:build !linux && !darwin

package memlimit

// machine returns 0, because the physical memory is unknown.
func machine() int64 { return 0 }
