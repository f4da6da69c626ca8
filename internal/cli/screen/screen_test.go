package screen

import (
	"bytes"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestScreen(t *testing.T) {
	var b bytes.Buffer
	s := Screen{w: &b}
	for _, text := range []string{"one\n", "two\n"} {
		if err := s.Show(text); err != nil {
			t.Fatal(err)
		}
	}
	if got := b.String(); got != "one\ntwo\n" {
		t.Errorf("the output without a terminal is %q", got)
	}
	b.Reset()
	s = Screen{w: &b, size: func() (int, int) { return 10, 4 }}
	for _, c := range []struct{ text, want string }{
		{"a\nb\n", "\x1b[Ja\nb\n"},
		{"a line that is too long\n", "\x1b[2F\x1b[Ja line th…\n"},
		{strings.Repeat("x\n", 9), "\x1b[1F\x1b[Jx\nx\n… the win…\n"},
		{"b\n", "\x1b[3F\x1b[Jb\n"},
	} {
		b.Reset()
		if err := s.Show(c.text); err != nil || b.String() != c.want {
			t.Errorf("%q is shown as %q, %v, want %q", c.text, b.String(), err, c.want)
		}
	}
}
