package memlimit

import (
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"unsafe"
)

// releaseProgram removes the binary's code and constants from the resident set. They stay in the
// page cache, and the kernel maps them again on their next use. About half of them are used only
// while packages are initialized, and a kernel with large folios maps up to 2 MB for each such use.
func releaseProgram() {
	// The loader writes relocations into the constants of a position-independent binary, and
	// MADV_DONTNEED would discard them.
	info, ok := debug.ReadBuildInfo()
	if !ok || !slices.Contains(info.Settings, debug.BuildSetting{Key: "-buildmode", Value: "exe"}) {
		return
	}
	const path = "/proc/self/maps"
	maps, _ := os.ReadFile(path) // without /proc, nothing is released
	code, constant := reflect.ValueOf(releaseProgram).Pointer(), uintptr(unsafe.Pointer(unsafe.StringData(path)))
	for _, address := range []uintptr{code, constant} {
		if start, end, ok := readOnlyFileMapping(string(maps), address); ok {
			// This fails for locked pages, which are meant to stay resident.
			_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, start, end-start, syscall.MADV_DONTNEED)
		}
	}
}

// readOnlyFileMapping returns the bounds of the mapping that contains an address, if a file backs
// the mapping and it is not writable. maps has the format of /proc/self/maps.
func readOnlyFileMapping(maps string, address uintptr) (start, end uintptr, ok bool) {
	for line := range strings.Lines(maps) {
		var permissions, offset, device string
		var inode uint64
		_, err := fmt.Sscanf(line, "%x-%x %s %s %s %d", &start, &end, &permissions, &offset, &device, &inode)
		if err == nil && start <= address && address < end {
			return start, end, inode != 0 && !strings.Contains(permissions, "w")
		}
	}
	return 0, 0, false
}
