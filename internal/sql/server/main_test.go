package server

import (
	"os"
	"testing"
)

// Clients ask for TLS first by default, so these tests do too. Package hermetic turns that off.
func TestMain(m *testing.M) {
	if err := os.Unsetenv("PGSSLMODE"); err != nil {
		panic(err)
	}
	m.Run()
}
