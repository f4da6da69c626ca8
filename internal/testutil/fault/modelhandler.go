package fault

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Handler returns an S3 server behind the network. The server must use URLs of the form /bucket/key, and
// the keys of the recorded requests begin with the bucket's name. Each part of an upload counts as a Put,
// and so do the requests that begin and complete the upload.
func (n *Network) Handler(server http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		op, key := classify(r)
		t := n.begin(op, key, r.RemoteAddr)
		defer t.end()
		// Package http notices that a client has left only after the body has been read.
		body := bytes.NewBuffer(make([]byte, 0, max(0, r.ContentLength)+bytes.MinRead))
		_, err := body.ReadFrom(r.Body)
		abortIf(err)
		r.Body = io.NopCloser(body)
		abortIf(t.transfer(r.Context(), int64(body.Len())))
		abortIf(t.await(r.Context()))
		if t.Mishap == Throttled {
			t.end()
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, slowDown) // the client may have left
			return
		}
		if op != Get && op != GetRange {
			t.end() // before the client can see the response
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(&download{ResponseWriter: w, transit: t, context: r.Context}, r)
	})
}

const slowDown = "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"

// abortIf drops the connection after an error. If the handler returned, the client would get a 200.
func abortIf(err error) {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}

// classify returns the operation and the key of a request for S3.
func classify(r *http.Request) (Op, string) {
	key, query := strings.Trim(r.URL.Path, "/"), r.URL.Query()
	switch {
	case query.Has("list-type"):
		return List, key + "/" + query.Get("prefix")
	case r.Method == http.MethodHead:
		return Stat, key
	case r.Method == http.MethodDelete:
		return Delete, key
	case r.Method == http.MethodGet && r.Header.Get("Range") != "":
		return GetRange, key
	case r.Method == http.MethodGet:
		return Get, key
	case r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != "":
		return PutIf, key
	}
	return Put, key
}

// download slows down the body of a response.
type download struct {
	http.ResponseWriter
	transit *transit
	context func() context.Context
	paid    int64 // bytes whose time has passed, including some that are still to be written
	written int64
}

// paceBytes is how much of a body is sent between two pauses. Shorter pauses would be inexact.
const paceBytes = 1 << 20

func (d *download) Write(p []byte) (n int, err error) {
	size, _ := strconv.ParseInt(d.Header().Get("Content-Length"), 10, 64)
	size = max(size, d.written+int64(len(p)))
	stop := size
	if d.transit.Mishap == Stalled {
		stop = size / 2
	}
	for n < len(p) && err == nil {
		if d.written == stop {
			abortIf(http.NewResponseController(d.ResponseWriter).Flush())
			<-d.context().Done()
			abortIf(d.context().Err())
		}
		if d.written == d.paid {
			next := min(paceBytes, stop-d.paid)
			abortIf(d.transit.transfer(d.context(), next))
			d.paid += next
		}
		chunk := p[n:min(len(p), n+int(d.paid-d.written))]
		if d.written += int64(len(chunk)); d.written == size {
			d.transit.end() // before the client can see the end
		}
		_, err = d.ResponseWriter.Write(chunk)
		n += len(chunk)
	}
	return n, err
}
