package freeport

import (
	"net"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestNew(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		addr := Must(t)
		if seen[addr] {
			t.Fatalf("%s was returned twice", addr)
		}
		seen[addr] = true
		if l, err := net.Listen("tcp", addr); err != nil {
			t.Errorf("a server cannot listen: %v", err)
		} else if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
}
