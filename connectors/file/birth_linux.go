package file

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// birthTime returns when a file was created. It distinguishes files that reuse an inode.
func birthTime(f *os.File) string {
	var st unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &st)
	if err != nil || st.Mask&unix.STATX_BTIME == 0 || st.Btime.Sec == 0 {
		return unknownBirth
	}
	return stampTime(time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)))
}
