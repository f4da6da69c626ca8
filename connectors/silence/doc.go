// Package silence detects stalled connections: it fails a call to another system if no data moves
// for too long.
//
// A connection can stay open and carry nothing, as after a failover, or when a firewall or proxy
// has lost its state. TCP keepalives do not notice that behind a proxy, and a limit on a call's
// duration would also fail every retry of a call that is merely large. So the connections of a
// [Dialer] and the requests of a [Transport] fail with an [*Error] once the caller has waited for
// [Limit] without a byte moving. The error is of kind Retry, so the job connects again.
//
// Only time spent in a read or write counts. An idle connection in a pool is not silent, and
// neither is one whose reader is held up by backpressure.
//
// A server may also work on a statement for longer than the limit. A connector that can find this
// out over another connection gives its [Conn] a [Session]. A wait then proceeds as follows:
//
//	10 s  ask the session; unless it is working, report the wait to the Monitor
//	20 s  ask again
//	30 s  ask again; unless it is working, end the session on the server, and fail the connection
//
// Any byte, and any answer that the session is working, resets the timer.
//
// The engine passes a [Monitor] in the contexts of Open, Read, Discover and Publish, and shows its
// reports as outages. A connector must therefore derive the contexts of its dials and requests from
// those, with [context.WithoutCancel] if they outlive the call. A [Wait] reports the calls of a
// client that has its own deadlines.
package silence
