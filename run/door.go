package run

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
)

// door is the address of a coordinator process, served from its start to its end. If two
// processes on one machine have the same address, the leader gets it.
type door struct {
	coordinatorFlags
	standing func() control.StandbyState
	server   *control.Server // nil if another process uses the address
	close    func()
}

// open starts listening at the address.
func (d *door) open() error {
	d.close = func() {}
	s, err := control.Listen(d.Listen, d.Security, clock.Real(), d.standing)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(ctx) // ends with the listener; the workers then look for another coordinator
	}()
	d.server, d.close = s, func() {
		cancel()
		<-served
	}
	return nil
}

// addressPatience is how long a new leader waits for the address to be released.
const addressPatience = 10 * time.Second

// openSoon is open for a new leader. It retries while the previous leader still uses the address.
func (d *door) openSoon(ctx context.Context) error {
	for began := time.Now(); d.server == nil; {
		err := d.open()
		if err != nil && (!errors.Is(err, syscall.EADDRINUSE) || time.Since(began) > addressPatience) {
			return err
		}
		if err != nil && clock.Real().Sleep(ctx, 100*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}
