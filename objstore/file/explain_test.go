package file

import (
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

func TestExplain(t *testing.T) {
	b := &Bucket{dir: "/d"}
	for _, c := range []struct {
		err    error
		advice string
		kind   base.Kind
	}{
		{&fs.PathError{
			Op:   "open",
			Path: "p",
			Err:  syscall.EACCES,
		}, "grant this user write permission", base.Invalid},
		{&fs.PathError{
			Op:   "write",
			Path: "p",
			Err:  syscall.ENOSPC,
		}, "free space and restart the job", base.Invalid},
		{&fs.PathError{
			Op:   "write",
			Path: "p",
			Err:  syscall.EDQUOT,
		}, "free space and restart the job", base.Invalid},
		{&fs.PathError{Op: "write", Path: "p", Err: syscall.EROFS}, "read-only", base.Invalid},
		{&fs.PathError{
			Op:   "mkdir",
			Path: "p",
			Err:  syscall.ENOTDIR,
		}, "is a file, not a folder", base.Invalid},
		{&fs.PathError{Op: "read", Path: "p", Err: syscall.EIO}, "input/output error", base.Internal},
	} {
		got := b.explain("write k", fmt.Errorf("more: %w", c.err))
		if !strings.HasPrefix(got.Error(), "write k: ") || !strings.Contains(got.Error(), c.advice) ||
			base.KindOf(got) != c.kind {
			t.Errorf("%v is explained as %q of kind %s, want %q of kind %s", c.err, got, base.KindOf(got), c.advice,
				c.kind)
		}
	}
}
