package run

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
)

// listener serves the control API for the lifetime of a coordinator process, even on a standby. If
// two coordinators on one machine share an address, the second binds it on becoming the leader.
type listener struct {
	coordinatorFlags
	status func() control.StandbyState
	server *control.Server // nil if another process uses the address
	close  func()
}

func (d *listener) open() error {
	d.close = func() {}
	s, err := control.Listen(d.Listen, d.Security, clock.Real(), d.status)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(ctx) // if the server fails, workers look for another coordinator
	}()
	d.server, d.close = s, func() {
		cancel()
		<-served
	}
	return nil
}

// bindTimeout is how long a new leader waits for its predecessor to release the address.
const bindTimeout = 10 * time.Second

// ensureOpen binds the address if necessary, retrying while it is in use.
func (d *listener) ensureOpen(ctx context.Context) error {
	for began := time.Now(); d.server == nil; {
		err := d.open()
		if err != nil && (!errors.Is(err, syscall.EADDRINUSE) || time.Since(began) > bindTimeout) {
			return err
		}
		if err != nil && clock.Real().Sleep(ctx, 100*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}
