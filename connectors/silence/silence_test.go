package silence_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// rig dials pipes, in virtual time.
type rig struct {
	*testing.T
	dialer  silence.Dialer
	monitor silence.Monitor
	began   time.Time
}

func inBubble(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) { test(&rig{T: t, began: time.Now()}) })
}

func (r *rig) dial() (client *silence.Conn, server net.Conn) {
	near, server := net.Pipe()
	r.dialer.Dial = func(context.Context, string, string) (net.Conn, error) { return near, nil }
	conn, err := r.dialer.DialContext(silence.WithMonitor(r.Context(), &r.monitor), "tcp", "db:1")
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() {
		conn.Close()
		server.Close()
	})
	return silence.Of(conn), server
}

func (r *rig) wantSilence(err error, after time.Duration) {
	r.Helper()
	if _, ok := errors.AsType[*silence.Error](err); !ok || base.KindOf(err) != base.Retry {
		r.Fatalf("got the error %v, want silence", err)
	}
	if took := time.Since(r.began); took != after {
		r.Errorf("the call has failed after %s, want %s", took, after)
	}
}

func read(c io.Reader) error {
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestSilenceIsReportedAndThenFails(t *testing.T) {
	inBubble(t, func(r *rig) {
		c, _ := r.dial()
		go func() {
			time.Sleep(silence.Limit / 2)
			if since, err := r.monitor.Longest(); err == nil || since.Sub(r.began) != silence.Limit/3 {
				r.Errorf("the monitor has %v since %v", err, since)
			}
		}()
		r.wantSilence(read(c), silence.Limit)
		if _, err := r.monitor.Longest(); err != nil {
			r.Errorf("the monitor still has %v", err)
		}
	})
}

func TestBlockedWriteFails(t *testing.T) {
	inBubble(t, func(r *rig) {
		c, _ := r.dial()
		_, err := c.Write([]byte("x"))
		r.wantSilence(err, silence.Limit)
	})
}

func TestOnlyWaitsWithoutProgressCount(t *testing.T) {
	inBubble(t, func(r *rig) {
		c, server := r.dial()
		time.Sleep(time.Hour) // in a pool
		go func() {
			for range 8 {
				time.Sleep(silence.Limit - time.Second)
				_, _ = io.CopyN(io.Discard, server, 128<<10)
			}
			time.Sleep(time.Hour)
			for range 8 {
				time.Sleep(silence.Limit - time.Second)
				_, _ = server.Write([]byte("x"))
			}
		}()
		answered := make(chan error)
		go func() { // as during a COPY
			_, err := io.CopyN(io.Discard, c, 8)
			answered <- err
		}()
		if _, err := c.Write(make([]byte, 1<<20)); err != nil {
			r.Fatal(err)
		}
		resume := c.Pause()
		time.Sleep(time.Hour)
		resume()
		if err := <-answered; err != nil {
			r.Fatal(err)
		}
	})
}

// A replication stream reads with short deadlines, and sends its status in between.
func TestHeartbeatsAreNoProgress(t *testing.T) {
	inBubble(t, func(r *rig) {
		c, server := r.dial()
		go io.Copy(io.Discard, server)
		err := os.ErrDeadlineExceeded
		for errors.Is(err, os.ErrDeadlineExceeded) && time.Since(r.began) < time.Hour {
			_, _ = c.Write([]byte("status"))
			_ = c.SetReadDeadline(time.Now().Add(700 * time.Millisecond))
			err = read(c)
		}
		r.wantSilence(err, silence.Limit)
	})
}

// session is in a state until a time, and lost afterwards.
type session struct {
	state silence.State
	until time.Time
	ended atomic.Bool
}

func (s *session) State(context.Context) silence.State {
	if time.Now().After(s.until) {
		return silence.Lost
	}
	return s.state
}

func (s *session) End(context.Context) { s.ended.Store(true) }

func TestSessionProlongsTheWait(t *testing.T) {
	for state, extra := range map[silence.State]time.Duration{
		silence.Working: silence.Limit,
		silence.Unknown: silence.Limit / 3,
	} {
		inBubble(t, func(r *rig) {
			c, _ := r.dial()
			s := &session{state: state, until: r.began.Add(time.Hour)}
			c.SetSession(s)
			go func() {
				time.Sleep(time.Minute + time.Second)
				if _, err := r.monitor.Longest(); (err != nil) != (state == silence.Unknown) {
					r.Errorf("in state %d, the monitor has %v", state, err)
				}
			}()
			r.wantSilence(read(c), time.Hour+extra)
			if !s.ended.Load() {
				r.Error("the session was not ended")
			}
		})
	}
}

func TestIdleConnectionsGoWithASilentOne(t *testing.T) {
	inBubble(t, func(r *rig) {
		idle, _ := r.dial()
		used, server := r.dial()
		time.Sleep(time.Second)
		silent, _ := r.dial()
		go func() {
			time.Sleep(time.Second)
			go server.Write([]byte("x"))
			_ = read(used)
		}()
		r.wantSilence(read(silent), time.Second+silence.Limit)
		if err := idle.SetDeadline(time.Time{}); err == nil {
			r.Error("the idle connection is still open")
		}
		if err := used.SetDeadline(time.Time{}); err != nil {
			r.Errorf("the connection that works has been closed: %v", err)
		}
	})
}

// respondSlowly sends a byte of the body each 20 seconds, for as long as the request's body has
// bytes.
type respondSlowly struct{}

func (respondSlowly) RoundTrip(r *http.Request) (*http.Response, error) {
	n := 0
	for ; read(r.Body) == nil; n++ {
		time.Sleep(20 * time.Second)
	}
	body, w := io.Pipe()
	context.AfterFunc(r.Context(), func() { w.CloseWithError(r.Context().Err()) })
	go func() {
		for range n {
			time.Sleep(20 * time.Second)
			_, _ = w.Write([]byte("x"))
		}
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
}

func TestRequestFailsOnlyWithoutProgress(t *testing.T) {
	inBubble(t, func(r *rig) {
		client := http.Client{Transport: silence.Transport{Base: respondSlowly{}}}
		response, err := client.Post("http://api", "", strings.NewReader("abc"))
		if err != nil {
			r.Fatal(err)
		}
		defer response.Body.Close()
		if _, err := io.CopyN(io.Discard, response.Body, 3); err != nil {
			r.Fatal(err)
		}
		time.Sleep(time.Hour) // backpressure
		r.wantSilence(read(response.Body), 2*time.Minute+time.Hour+silence.Limit)
	})
}

func TestRetryGetsANewConnectionInHTTP2(t *testing.T) {
	var first atomic.Pointer[string]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		first.CompareAndSwap(nil, &r.RemoteAddr)
		if *first.Load() == r.RemoteAddr && r.URL.Path == "/" {
			<-r.Context().Done()
		}
	}))
	server.EnableHTTP2, server.TLS = true, &tls.Config{}
	server.StartTLS()
	defer server.Close()
	get := func(limit time.Duration, path string) error {
		client := http.Client{Transport: silence.Transport{Base: server.Client().Transport, Limit: limit}}
		response, err := client.Get(server.URL + path)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	if err := get(0, "/connect"); err != nil {
		t.Fatal(err)
	}
	if _, ok := errors.AsType[*silence.Error](get(30*time.Millisecond, "/")); !ok {
		t.Fatal("the request on the first connection is not silent")
	}
	if err := get(0, "/"); err != nil {
		t.Error(err)
	}
}
