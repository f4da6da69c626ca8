package httpstore

import (
	"net/http"
	"sync/atomic"
	"time"
)

// Clock follows a store's clock through the Date headers of its responses. It implements
// objstore.Timekeeper. The zero value is ready to use, and it is safe for concurrent use.
type Clock struct{ last atomic.Pointer[reading] }

type reading struct{ date, received time.Time }

// Observe records the date of a response that has just arrived.
func (c *Clock) Observe(date time.Time) { c.last.Store(&reading{date, time.Now()}) }

// ObserveResponse is Observe for a response, which may lack a date.
func (c *Clock) ObserveResponse(r *http.Response) {
	// The date of a cached response is that of the original.
	if date, err := http.ParseTime(r.Header.Get("Date")); err == nil && r.Header.Get("Age") == "" {
		c.Observe(date)
	}
}

// Time implements objstore.Timekeeper.
func (c *Clock) Time() (time.Time, bool) {
	last := c.last.Load()
	if last == nil {
		return time.Time{}, false
	}
	return last.date.Add(time.Since(last.received)), true
}

// Transport returns a transport that observes the responses of next.
func (c *Clock) Transport(next http.RoundTripper) http.RoundTripper { return observer{c, next} }

type observer struct {
	clock *Clock
	next  http.RoundTripper
}

func (o observer) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := o.next.RoundTrip(r)
	if err == nil {
		o.clock.ObserveResponse(response)
	}
	return response, err
}
