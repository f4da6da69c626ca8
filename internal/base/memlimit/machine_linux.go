package memlimit

import "syscall"

// machine returns the physical memory in bytes, or 0 if it is unknown.
func machine() int64 {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return int64(info.Totalram) * int64(info.Unit)
}
