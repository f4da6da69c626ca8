package health

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// CrashFile passes a failure that an invocation could not store on to the next invocation. Lambda
// keeps the temporary folder when it restarts a function after a timeout or a crash. The file is
// best effort, so its I/O errors are ignored.
type CrashFile struct{ file *os.File }

// maxCrashText covers a fatal error and the stack of its goroutine.
const maxCrashText = 4 << 10

// OpenCrashFile returns the function's crash file and any failure in it. Until Close, the file
// describes a killed invocation and receives the Go runtime's fatal errors. The file is nil if it
// is unavailable or another process is using it.
//
// The file is not named after the job, whose name is unknown while its job file cannot be read.
func OpenCrashFile(bucket string) (c *CrashFile, previous *pb.Incident) {
	name := fmt.Sprintf("sabot-%.8x.crash", sha256.Sum256([]byte(bucket)))
	f, err := os.OpenFile(filepath.Join(os.TempDir(), name), os.O_RDWR|os.O_CREATE|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, nil
	}
	info, err := f.Stat()
	if err != nil || syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		_ = f.Close()
		return nil, nil
	}
	if text, _ := io.ReadAll(io.LimitReader(f, maxCrashText)); len(text) > 0 {
		previous = checkpoint.NewIncident(pb.Incident_FAILURE, "", string(text), info.ModTime())
		previous.Remedy = "The next invocation resumes from the last checkpoint. If this repeats, check the " +
			"function's memory, its timeout and its access to the bucket."
	}
	c = &CrashFile{f}
	c.write("the invocation timed out, ran out of memory or crashed\n")
	_ = debug.SetCrashOutput(f, debug.CrashOptions{})
	return c, previous
}

func (c *CrashFile) write(text string) {
	_ = c.file.Truncate(0)
	_, _ = c.file.WriteString(text)
}

// Close leaves a failure for the next invocation, or removes the file if unstored is nil.
func (c *CrashFile) Close(unstored *pb.Incident) {
	_ = debug.SetCrashOutput(nil, debug.CrashOptions{})
	if unstored == nil {
		_ = os.Remove(c.file.Name())
	} else {
		c.write(unstored.Text)
		_ = os.Chtimes(c.file.Name(), time.Time{}, time.UnixMicro(unstored.LastUs))
	}
	_ = c.file.Close()
}
