// Package screen redraws text in place on a terminal.
package screen

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Screen displays a sequence of frames. On a terminal each frame overwrites the last; otherwise
// frames are appended.
type Screen struct {
	w    io.Writer
	size func() (columns, rows int) // nil: w is not a terminal

	lines int // height of the current frame
}

// New returns a screen that writes to w.
func New(w io.Writer) *Screen {
	s := &Screen{w: w}
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		s.size = func() (int, int) {
			columns, rows, err := term.GetSize(int(f.Fd()))
			if err != nil || columns == 0 || rows == 0 {
				return 80, 24
			}
			return columns, rows
		}
	}
	return s
}

// Show draws a frame. On a terminal it truncates the frame to the window, because wrapped or
// scrolled lines cannot be overwritten.
func (s *Screen) Show(text string) error {
	if s.size == nil {
		_, err := io.WriteString(s.w, text)
		return err
	}
	columns, rows := s.size()
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if limit := max(1, rows-1); len(lines) > limit {
		lines = lines[:limit]
		lines[limit-1] = "… the window is too small for the rest"
	}
	var out strings.Builder
	if s.lines > 0 {
		fmt.Fprintf(&out, "\x1b[%dF", s.lines) // to the start of the first line
	}
	out.WriteString("\x1b[J") // clear from here
	for _, l := range lines {
		if r := []rune(l); len(r) > columns {
			l = string(r[:columns-1]) + "…"
		}
		out.WriteString(l + "\n")
	}
	s.lines = len(lines)
	_, err := io.WriteString(s.w, out.String())
	return err
}

// IsTerminal reports whether frames overwrite each other.
func (s *Screen) IsTerminal() bool { return s.size != nil }

// Size returns the current size of the window in characters, or zeros if there is no terminal.
func (s *Screen) Size() (columns, rows int) {
	if s.size == nil {
		return 0, 0
	}
	return s.size()
}

// Clear erases the current frame from a terminal.
func (s *Screen) Clear() {
	if s.lines > 0 {
		fmt.Fprintf(s.w, "\x1b[%dF\x1b[J", s.lines)
	}
	s.lines = 0
}
