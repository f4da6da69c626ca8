package mirroring

import (
	"fmt"
	"hash/fnv"
	"unicode/utf8"
)

// Shorten returns a name of at most limit bytes. If it must cut the name, it adds a hash of the whole.
func Shorten(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	h := fnv.New32a()
	fmt.Fprint(h, name) // never fails
	suffix := fmt.Sprintf("_%08x", h.Sum32())
	end := limit - len(suffix)
	for !utf8.RuneStart(name[end]) {
		end--
	}
	return name[:end] + suffix
}
