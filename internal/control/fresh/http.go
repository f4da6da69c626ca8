package fresh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/control"
)

const (
	dialTimeout = time.Second
	// replyTimeout is how long a leader may take to answer before it counts as frozen.
	replyTimeout = pollTime + 3*time.Second
	// socketSuffix ends the address of a Unix socket, which is its name in
	// control.SyncSocketFolder.
	socketSuffix = ".sock"
)

var (
	errNoAddress = errors.New("it has no address that this machine can reach")
	errSilent    = errors.New("timed out")
)

// newHTTPClient returns a client that uses no proxy and follows no redirect, because the request
// contains the nonce.
func newHTTPClient() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial, IdleConnTimeout: time.Minute},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       replyTimeout,
	}
}

func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	name, _, _ := net.SplitHostPort(addr) // the transport has added a port
	if !strings.HasSuffix(name, socketSuffix) {
		return dialer.DialContext(ctx, network, addr)
	}
	folder, err := control.SyncSocketFolder(false)
	if err != nil {
		return nil, errNoAddress
	}
	conn, err := dialer.DialContext(ctx, "unix", filepath.Join(folder, filepath.Base(name)))
	if errors.Is(err, fs.ErrNotExist) { // the leader is on another machine, or runs as another user
		return nil, errNoAddress
	}
	return conn, err
}

// post sends a request to the first of a leader's addresses that answers, and moves that one to the
// front. Others may belong to networks to which this machine has no route.
func (c *Client) post(ctx context.Context, addrs []string, r request) (Reply, error) {
	failure := errNoAddress
	for i, addr := range addrs {
		reply, err := c.postTo(ctx, addr, r)
		if err == nil {
			slices.Reverse(addrs[:i+1])
			return reply, nil
		}
		if !errors.Is(err, errNoAddress) && failure != errSilent {
			failure = err
		}
	}
	return Reply{}, failure
}

func (c *Client) postTo(ctx context.Context, addr string, r request) (reply Reply, err error) {
	body, _ := json.Marshal(r) // it has only strings and a boolean
	target := url.URL{Scheme: "http", Host: addr, Path: Path}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return reply, err
	}
	post.Header.Set("Content-Type", "application/json")
	response, err := c.http.Do(post)
	if failed, ok := errors.AsType[*url.Error](err); ok && failed.Timeout() {
		return reply, errSilent
	} else if ok {
		return reply, failed.Err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK { // the body is not shown, because any service may have this address by now
		return reply, fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxReply))
	if err == nil && (json.Unmarshal(text, &reply) != nil || (!reply.Done && reply.Waiting == "")) {
		err = errors.New("the reply is not that of a job")
	}
	return reply, err
}
