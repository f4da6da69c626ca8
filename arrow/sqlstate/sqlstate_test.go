package sqlstate

import (
	"errors"
	"fmt"
	"io"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestOf(t *testing.T) {
	inner := OutOfRange.Errorf("read: %w", io.EOF)
	for _, c := range []struct {
		err  error
		want Code
	}{
		{io.EOF, DataException},
		{inner, OutOfRange},
		{fmt.Errorf("abs: %w", inner), OutOfRange},
		{InvalidText.Wrap(inner), InvalidText},
	} {
		if got := Of(c.err, DataException); got != c.want || !errors.Is(c.err, io.EOF) {
			t.Errorf("%v has the code %s, want %s and its cause", c.err, got, c.want)
		}
	}
	if err := OutOfRange.Wrap(nil); err != nil {
		t.Errorf("nil was wrapped as %v", err)
	}
}
