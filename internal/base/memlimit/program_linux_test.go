package memlimit

import "testing"

func TestOnlyReadOnlyFileMappingsAreReleased(t *testing.T) {
	const maps = "00400000-00500000 r-xp 00000000 fe:00 77   /bin/my job\n" +
		"00500000-00600000 r--p 00100000 fe:00 77   /bin/my job\n" +
		"00600000-00700000 rw-p 00200000 fe:00 77   /bin/my job\n" +
		"00700000-00800000 r-xp 00000000 00:00 0\n"
	for _, c := range []struct {
		name           string
		address, start uintptr
		ok             bool
	}{
		{"code", 0x4fffff, 0x400000, true},
		{"constants", 0x500000, 0x500000, true},
		{"variables", 0x600010, 0, false},
		{"unpacked code", 0x700010, 0, false},
		{"unmapped", 0x800000, 0, false},
	} {
		start, end, ok := readOnlyFileMapping(maps, c.address)
		inBounds := start == c.start && end == c.start+0x100000
		if ok != c.ok || (ok && !inBounds) {
			t.Errorf("%s: got %x-%x and %t, want a start of %x and %t", c.name, start, end, ok, c.start, c.ok)
		}
	}
}
