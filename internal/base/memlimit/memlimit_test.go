package memlimit

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestCgroupLimit(t *testing.T) {
	const v1, v2 = "4 3 0:1 / /cg/memory rw - cgroup cgroup rw,memory\n", "4 3 0:1 / /cg rw shared:9 - cgroup2 none rw\n"
	type files = map[string]string
	for _, c := range []struct {
		name, cgroup, mounts string
		files                files
		want                 int64
	}{
		{"none", "", "", nil, 0},
		{"v2 namespace", "0::/", v2, files{"memory.max": "100\n", "memory.high": "max\n"}, 100},
		{"v2 unlimited", "0::/a", v2, files{"a/memory.max": "max\n"}, 0},
		{"v2 parent", "0::/a/b", v2, files{"a/b/memory.max": "300\n", "a/memory.max": "200\n"}, 200},
		{"v2 high", "0::/a", v2, files{"a/memory.max": "300\n", "a/memory.high": "250\n"}, 250},
		{"hybrid", "4:cpu,memory:/a/b\n0::/", v2 + v1, files{"memory/a/memory.limit_in_bytes": "400\n"}, 400},
		{"v1 unlimited", "4:memory:/", v1, files{"memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
		{"v1 subtree", "4:memory:/docker/x/a", strings.Replace(v1, " / ", " /docker/x ", 1),
			files{"memory/a/memory.limit_in_bytes": "500\n"}, 500},
		{"v1 hidden parent", "4:memory:/", v1, files{"memory/memory.stat": "rss 1\nhierarchical_memory_limit 600\n"}, 600},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.cgroup)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for name, text := range c.files {
			root["cg/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupLimit(root); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestResourceLimit(t *testing.T) {
	const limits = "Max data size        %s     unlimited    bytes\n" +
		"Max stack size       100    unlimited    bytes\n" +
		"Max address space    %s     unlimited    bytes\n"
	for _, c := range []struct {
		data, addressSpace string
		want               int64
	}{
		{"unlimited", "unlimited", 0},
		{"300", "unlimited", 300},
		{"unlimited", "400", 400},
		{"300", "200", 200},
	} {
		root := fstest.MapFS{"proc/self/limits": {Data: fmt.Appendf(nil, limits, c.data, c.addressSpace)}}
		if got := resourceLimit(root); got != c.want {
			t.Errorf("ulimit -d %s -v %s: the limit is %d, want %d", c.data, c.addressSpace, got, c.want)
		}
	}
}

func TestGuard(t *testing.T) {
	for _, c := range []struct {
		name               string
		used               []int64 // MiB under a limit of 100; each collection moves on to the next
		available, reserve int64
		fails              bool
	}{
		{"within", []int64{120}, 0, 0, false},
		{"garbage", []int64{145, 80}, 0, 0, false},
		{"passing peak", []int64{130, 130, 130, 80}, 0, 0, false},
		{"lasting", []int64{130}, 0, 0, true},
		{"growing", []int64{130, 140, 80}, 0, 0, true},
		{"large allocation", []int64{80}, 0, 60, true},
		{"small container", []int64{95}, 100, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, used := NewGuard(100<<20, c.available<<20, clock.Real()), c.used
			g.measure = func() (int64, int64) { return used[0] << 20, used[0] << 20 }
			g.collect = func() { used = used[min(1, len(used)-1):] }
			first := g.Reserve(c.reserve << 20)
			used = []int64{0}
			if again := g.Check(); (first != nil) != c.fails || again != first {
				t.Errorf("%s: got %v and then %v, want failures: %t", c.name, first, again, c.fails)
			}
		})
	}
}

func TestGuardReleasesTheBinaryNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, releases := NewGuard(100<<20, 0, clock.Real()), 0
		g.release = func() { releases++ }
		for i, step := range []struct {
			after    time.Duration
			resident int64 // MiB
			releases int
		}{{0, 89, 0}, {time.Second, 91, 1}, {time.Second, 110, 1}, {releaseEvery, 89, 1}, {time.Second, 110, 2}} {
			time.Sleep(step.after)
			g.measure = func() (int64, int64) { return step.resident << 20, 20 << 20 }
			if err := g.Check(); err != nil || releases != step.releases {
				t.Fatalf("step %d: got %d releases, want %d: %v", i, releases, step.releases, err)
			}
		}
	})
}
