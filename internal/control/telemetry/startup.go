package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const checkTimeout = 5 * time.Second

// startupHandler implements /startupz.
func startupHandler(started func() bool) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if !started() {
			http.Error(w, "the process is still starting", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// CheckStartup returns nil if the process with the listen address addr responds and has completed
// its startup. It replaces curl in container health checks.
func CheckStartup(ctx context.Context, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("set --http or SABOT_HTTP to the address of the process to check: %w", err)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, port)+"/startupz", nil)
	if err != nil {
		return err
	}
	// Unlike the default transport, this one ignores HTTP_PROXY.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: checkTimeout}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 200))
	return errors.Join(fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body))), err)
}
