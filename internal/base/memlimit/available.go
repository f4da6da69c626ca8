// Package memlimit detects the memory limit of a process and stops the job cleanly before the OOM
// killer would. It does not divide the budget; see objstate.Memory and package lane.
package memlimit

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Available returns the lowest of the cgroup limit, the resource limits and physical memory in
// bytes, or 0 if unknown.
func Available() int64 {
	root := os.DirFS("/")
	return lowest(lowest(cgroupLimit(root), resourceLimit(root)), machine())
}

// lowest returns the lower of two limits, where 0 means no limit.
func lowest(a, b int64) int64 {
	if a <= 0 || (b > 0 && b < a) {
		return b
	}
	return a
}

// resourceLimit returns the lower of the limits that ulimit -d and ulimit -v set, or 0. The Go
// runtime crashes if it maps more than that, even if it never touches the pages.
func resourceLimit(root fs.FS) (limit int64) {
	text := read(root, "/proc/self/limits")
	for _, name := range []string{"Max data size", "Max address space"} {
		_, values, _ := strings.Cut(text, name)
		soft, _, _ := strings.Cut(strings.TrimSpace(values), " ")
		limit = lowest(limit, parseLimit(soft))
	}
	return limit
}

// cgroupLimit returns the memory limit of the process in cgroups v1 and v2, or 0.
func cgroupLimit(root fs.FS) (limit int64) {
	for line := range strings.Lines(read(root, "/proc/self/cgroup")) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3) // id, controllers, path
		switch {
		case len(f) < 3:
		case f[1] == "":
			limit = lowest(limit, limitIn(root, "cgroup2", f[2], "memory.max", "memory.high"))
		case slices.Contains(strings.Split(f[1], ","), "memory"):
			limit = lowest(limit, limitIn(root, "cgroup", f[2], "memory.limit_in_bytes", "memory.stat"))
		}
	}
	return limit
}

// limitIn returns the lowest limit in the given files of a cgroup and its visible ancestors.
func limitIn(root fs.FS, fsType, group string, files ...string) (limit int64) {
	for line := range strings.Lines(read(root, "/proc/self/mountinfo")) {
		mount, kind, _ := strings.Cut(line, " - ")
		f := strings.Fields(mount)
		if len(f) < 5 || !strings.HasPrefix(kind, fsType+" ") {
			continue
		}
		// A container may see only a subtree of the hierarchy, while its cgroup has the full path.
		subtree, point := strings.TrimSuffix(f[3], "/"), strings.ReplaceAll(f[4], `\040`, " ")
		rest, inside := strings.CutPrefix(group+"/", subtree+"/")
		if !inside && group != "/" {
			continue
		}
		for dir := path.Clean("/" + rest); ; dir = path.Dir(dir) {
			for _, file := range files {
				limit = lowest(limit, parseLimit(read(root, path.Join(point, dir, file))))
			}
			if dir == "/" {
				break
			}
		}
	}
	return limit
}

// parseLimit returns the limit in a cgroup's file, or 0. For no limit, v2 writes "max" and v1 a
// huge number. In v1, memory.stat also covers the ancestors that a container cannot see.
func parseLimit(text string) int64 {
	if _, rest, ok := strings.Cut(text, "hierarchical_memory_limit "); ok {
		text = rest
	}
	text, _, _ = strings.Cut(text, "\n")
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n > 0 && n < 1<<60 {
		return n
	}
	return 0
}

// read returns the content of a file, or "" if it cannot be read.
func read(root fs.FS, name string) string {
	b, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	return string(b)
}

// Default returns the memory budget in bytes if the user sets none.
func Default() int64 { return Available() / 3 * 2 }
