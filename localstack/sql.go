package main

import (
	"context"
	"net"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
)

// startSQL starts the SQL server, and returns its URL once it accepts clients. On loopback, it needs
// neither a password nor TLS.
func startSQL(ctx context.Context, s *servers, sabot string) (url string, err error) {
	addr, err := freeport.New()
	if err != nil {
		return "", err
	}
	// The empty --http overrides SABOT_HTTP, which would be meant for the job.
	if err := s.start(sabot, []string{"sql", "--bucket", state, "--listen", addr, "--http", ""}); err != nil {
		return "", err
	}
	return "postgres://" + user + "@" + addr + "/sabot", untilReady(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
