package postgres

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

// Whoever writes to the bucket must not be able to send the job's credentials to a server of their own.
func TestReconnectDistrustsTheBucket(t *testing.T) {
	t.Setenv("SHOP", "postgres://app:secret@db.example/shop")
	t.Setenv("OTHER", "a secret")
	for access, want := range map[string]string{
		"$SHOP":    "postgres://db.example:5432/shop",
		"$OTHER":   "",
		"$MISSING": "",
		database{url: "postgres://app:secret@localhost:6000/shop"}.access(): "postgres://localhost:6000/shop",
		database{url: "postgres://app@db.example/shop"}.access():            "",
		"postgres:?host=evil.example&port=1":                                "",
		"postgres:?host=/tmp,evil.example&port=1":                           "",
		"postgres://evil.example/?host=localhost&port=1&dbname=shop":        "postgres://localhost:1/shop",
	} {
		admin, server := Reconnect(connectors.Resource{System: "postgres shop", Access: access})
		if server != want || (admin != nil) != (want != "") {
			t.Errorf("with the access %q, Reconnect reaches %q, want %q", access, server, want)
		}
	}
}
