package server

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"time"
)

// watchDelay is how long a statement runs before its connection is watched, so that short ones pay nothing.
const watchDelay = 500 * time.Millisecond

// watchPeer calls cancel if the client disconnects. Nothing else may read from the connection until stop has
// returned.
func watchPeer(stream net.Conn, buffered *bufio.Reader, cancel context.CancelCauseFunc) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(watchDelay, func() {
		defer close(done)
		var err error
		for err == nil { // pipelined messages stay in the buffer
			_, err = buffered.Peek(buffered.Buffered() + 1)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, bufio.ErrBufferFull) {
			cancel(refusal("08006", "the client has disconnected"))
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		_ = stream.SetReadDeadline(time.Unix(1, 0)) // a closed connection ends the read too
		<-done
		_ = stream.SetReadDeadline(time.Time{})
	}
}
