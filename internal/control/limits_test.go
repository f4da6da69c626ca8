package control_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// fixedRequest is a codec that sends the same bytes for every request. Encoding 512 MiB would take so long
// on a busy machine that the connection's keepalive would expire.
type fixedRequest struct {
	encoding.CodecV2
	body mem.SliceBuffer
}

func (f fixedRequest) Marshal(any) (mem.BufferSlice, error) { return mem.BufferSlice{f.body}, nil }

// Large requests cannot use up the coordinator's memory: without the token their bodies are not
// read, and with it they are refused because of their size.
func TestLargeRequestsAreNotRead(t *testing.T) {
	body := protowire.AppendBytes(protowire.AppendTag(nil, 1000, protowire.BytesType), make([]byte, 32<<20))
	for name, c := range map[string]struct {
		server control.Security
		says   string
	}{
		"without the token": {control.Security{TokenFile: tokenFile(t, secret)}, "--token-file"},
		"with access":       {control.Security{}, "larger than max"},
	} {
		t.Run(name, func(t *testing.T) {
			r := serve(t, c.server)
			var sent atomic.Int64
			counted := proxy.To(t, r.addr, func(requests, answers io.Reader) (io.Reader, io.Reader) {
				return proxy.Tap(requests, func(b []byte) { sent.Add(int64(len(b))) }), answers
			})
			client, err := control.Dial(counted.Addr, control.Security{})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			large := grpc.ForceCodecV2(fixedRequest{encoding.GetCodecV2(proto.Name), body})
			var wg sync.WaitGroup
			for range 16 {
				wg.Go(func() {
					_, err := client.Status(t.Context(), &controlpb.StatusRequest{}, large)
					if err == nil || !strings.Contains(err.Error(), c.says) {
						t.Errorf("a request of 32 MiB: %v, want %q", err, c.says)
					}
				})
			}
			wg.Wait()
			if n := sent.Load(); n > 8<<20 {
				t.Errorf("the coordinator read %d MiB of 16 requests of 32 MiB", n>>20)
			}
		})
	}
}

// Connections without a token do not accumulate, and do not keep workers out.
func TestUnauthenticatedConnectionsAreBounded(t *testing.T) {
	sec := control.Security{TokenFile: tokenFile(t, secret)}
	r := serve(t, sec)
	var conns []net.Conn
	for range 100 {
		c, err := net.Dial("tcp", r.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
	}
	if _, err := connect(t, r.addr, sec); err != nil {
		t.Errorf("a worker among unauthenticated connections: %v", err)
	}
	open := 0
	for _, c := range conns {
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Millisecond)) // a TCP connection supports deadlines
		if _, err := io.Copy(io.Discard, c); err != nil && strings.Contains(err.Error(), "timeout") {
			open++
		}
	}
	if open > 64 {
		t.Errorf("%d connections without a token stay open, want at most 64", open)
	}
}

// A worker may send more than fits into a single message.
func TestMessagesInParts(t *testing.T) {
	tier.Integration(t)
	r := serve(t, control.Security{})
	c, err := connect(t, r.addr, control.Security{})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Send(t.Context(), register("plan")); err != nil {
		t.Fatal(err)
	}
	if m, err := c.Recv(t.Context()); err != nil || m.GetAssignment() == nil {
		t.Fatalf("the worker receives %v, %v, want an assignment", m, err)
	}
	long := strings.Repeat("x", 5<<20)
	if err :=
		c.Send(t.Context(),
			&pb.FromWorker{Message: &pb.FromWorker_Failed{Failed: &pb.Failed{Error: long,
				Kind: "invalid"}}}); err != nil {
		t.Fatal(err)
	}
	for { // until the coordinator has received it and ends
		if m, err := c.Recv(t.Context()); err != nil || m.GetStop() != nil {
			break
		}
	}
	if _, err := r.end(); err == nil || !strings.Contains(err.Error(), long) {
		t.Errorf("the coordinator returns %.100v, want the worker's error of 5 MiB", err)
	}
}

// A token is not sent to other machines without TLS unless that has been allowed.
func TestTokenWithoutTLS(t *testing.T) {
	sec := control.Security{TokenFile: tokenFile(t, secret)}
	for what, try := range map[string]func(control.Security) error{
		"listening everywhere": func(sec control.Security) error {
			s, err := control.Listen("0.0.0.0:0", sec, clock.Real(), nil)
			if err == nil {
				err = s.Close()
			}
			return err
		},
		"a coordinator elsewhere": func(sec control.Security) error {
			c, err := control.Dial("coordinator.example.com:7070", sec)
			if err == nil {
				err = c.Close()
			}
			return err
		},
	} {
		if err := try(sec); base.KindOf(err) != base.Invalid ||
			!strings.Contains(err.Error(), "--token-without-tls") || bytes.Contains(
			[]byte(err.Error()), []byte(secret)) {
			t.Errorf("%s: %v, want an error that explains the alternatives", what, err)
		}
		sec := sec
		sec.PlainToken = true
		if err := try(sec); err != nil {
			t.Errorf("%s, on a trusted network: %v", what, err)
		}
	}
}
