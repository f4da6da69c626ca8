package memlimit

import (
	"encoding/binary"
	"syscall"
)

// machine returns the physical memory in bytes, or 0 if it is unknown.
func machine() int64 {
	s, _ := syscall.Sysctl("hw.memsize") // drops a trailing zero byte
	var b [8]byte
	copy(b[:], s)
	return int64(binary.LittleEndian.Uint64(b[:]))
}
