package postgres

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// server is shared by the tests. TestMain ends it.
var server servertest.SharedPostgres

// Server returns it to the tests of the external test package.
func Server(t *testing.T) *servertest.Postgres { return server.Get(t) }

// StopServer is for TestMain, which is in that package.
func StopServer() { server.Stop() }
