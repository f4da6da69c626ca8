package connectors_test

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

type client struct{ closed atomic.Int32 }

func (c *client) Close() error {
	c.closed.Add(1)
	return nil
}

func TestOneValuePerSourceAndKey(t *testing.T) {
	var v connectors.SharedClients
	var opened atomic.Int32
	open := func() (io.Closer, error) {
		opened.Add(1)
		return &client{}, nil
	}
	got := make([]io.Closer, 20)
	var wg sync.WaitGroup
	for i := range got {
		wg.Go(func() {
			x, err := v.Of("orders")("client", open)
			if err != nil {
				t.Error(err)
			}
			got[i] = x
		})
	}
	wg.Wait()
	for _, x := range got {
		if x != got[0] {
			t.Fatal("two readers of a source have different clients")
		}
	}
	other, err := v.Of("payments")("client", open)
	if err != nil || other == got[0] {
		t.Errorf("another source got %p, %v; want a client of its own", other, err)
	}
	if n := opened.Load(); n != 2 {
		t.Errorf("%d clients were opened for 2 sources", n)
	}
	if err := v.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []io.Closer{got[0], other} {
		if n := c.(*client).closed.Load(); n != 1 {
			t.Errorf("a client was closed %d times, want once", n)
		}
	}
	if _, err := v.Of("orders")("client", open); err == nil {
		t.Error("SharedClient after Close opened a client that nobody would close")
	}
}

func TestOpenFails(t *testing.T) {
	var v connectors.SharedClients
	refused := errors.New("connection refused")
	if _, err := v.Of("orders")("client", func() (io.Closer, error) { return nil, refused }); !errors.Is(err, refused) {
		t.Errorf("SharedClient returned %v, want %v", err, refused)
	}
	if _, err := v.Of("orders")("client", func() (io.Closer, error) { return &client{}, nil }); err != nil {
		t.Errorf("the next call did not try again: %v", err)
	}
}

func TestCloseWhileOpening(t *testing.T) {
	var v connectors.SharedClients
	c := &client{}
	_, err := v.Of("orders")("client", func() (io.Closer, error) {
		if err := v.Close(); err != nil {
			t.Error(err)
		}
		return c, nil
	})
	if err == nil || c.closed.Load() != 1 {
		t.Errorf("SharedClient returned %v and the client was closed %d times; want an error, and once", err, c.closed.Load())
	}
}
