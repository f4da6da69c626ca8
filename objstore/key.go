package objstore

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// maxKey is the length of the longest key that every store accepts.
const maxKey = 900

// CheckKey returns an Invalid error for a key that some store would reject or that would escape the
// bucket. Keys are relative and separated by slashes. They have no empty, "." or ".." elements, no
// control characters and no backslashes, and no element begins with a dot.
func CheckKey(key string) error {
	bad := func(why string) error {
		return base.WithKind(base.Invalid, fmt.Errorf("object key %q: %s", key, why))
	}
	if key == "" || len(key) > maxKey {
		return bad(fmt.Sprintf("its length must be 1 to %d bytes", maxKey))
	}
	for _, r := range key {
		if r < ' ' || r == 0x7f || r == '\\' || r == '\uFFFD' {
			return bad("it contains a character that is not allowed")
		}
	}
	for e := range strings.SplitSeq(key, "/") {
		if e == "" {
			return bad("it has an empty element")
		}
		if e[0] == '.' {
			return bad("an element begins with a dot")
		}
	}
	return nil
}
