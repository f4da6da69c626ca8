package file

import (
	"fmt"
	"io"
	"os"
)

// spoolFileBytes is the size of a spool file, and so the granularity at which disk space is freed.
const spoolFileBytes = 32 << 20

// spool buffers part of a stream in temporary files. They are unlinked immediately, so a crash
// leaves nothing behind.
type spool struct {
	files []spoolFile
	end   int64 // stream offset after the last byte
}

type spoolFile struct {
	file *os.File
	from int64 // offset of its first byte in the stream
}

func (s *spool) append(b []byte) error {
	if n := len(s.files); n == 0 || s.end-s.files[n-1].from >= spoolFileBytes {
		f, err := os.CreateTemp("", "sabot-input-*")
		if err != nil {
			return spoolError(err)
		}
		if err := os.Remove(f.Name()); err != nil {
			f.Close()
			return spoolError(err)
		}
		s.files = append(s.files, spoolFile{f, s.end})
	}
	last := s.files[len(s.files)-1]
	if _, err := last.file.WriteAt(b, s.end-last.from); err != nil {
		return spoolError(err)
	}
	s.end += int64(len(b))
	return nil
}

func spoolError(err error) error {
	return fmt.Errorf("spool uncommitted pipe data: %w; set TMPDIR to use another folder", err)
}

// read reads at an offset, which must not have been released. At the end it returns io.EOF.
func (s *spool) read(b []byte, at int64) (int, error) {
	for i, p := range s.files {
		to := s.end
		if i+1 < len(s.files) {
			to = s.files[i+1].from
		}
		if at >= p.from && at < to {
			return p.file.ReadAt(b[:min(int64(len(b)), to-at)], at-p.from)
		}
	}
	return 0, io.EOF
}

// release deletes the files that lie entirely before an offset.
func (s *spool) release(before int64) {
	for len(s.files) > 1 && s.files[1].from <= before {
		s.files[0].file.Close()
		s.files = s.files[1:]
	}
}
