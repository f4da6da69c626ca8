package fresh

import (
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/control"
)

// ListenLocal serves requests on a new Unix socket, and returns its address for the lease. The
// caller must call stop.
//
// The socket of sabot status would not do: it is named after a term, so it exists neither while a
// process starts nor in a coordinator.
func (s *Server) ListenLocal() (addr string, stop func(), err error) {
	folder, err := control.SyncSocketFolder(true)
	if err != nil {
		return "", nil, err
	}
	removeAbandoned(folder)
	addr = strings.ToLower(rand.Text()) + socketSuffix
	l, err := net.Listen("unix", filepath.Join(folder, addr))
	if err != nil {
		return "", nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("POST "+Path, s)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: replyTimeout}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(l) // if it fails, clients report that the job cannot be reached
	}()
	return addr, func() {
		_ = server.Close() // clients ask again
		<-done
	}, nil
}

// removeAbandoned removes the sockets of killed processes.
func removeAbandoned(folder string) {
	entries, _ := os.ReadDir(folder) // the next process tries again
	for _, entry := range entries {
		// A new socket refuses connections between its bind and its listen.
		if info, err := entry.Info(); err != nil || time.Since(info.ModTime()) < time.Minute {
			continue
		}
		path := filepath.Join(folder, entry.Name())
		conn, err := net.DialTimeout("unix", path, dialTimeout)
		if err == nil {
			_ = conn.Close() // it has carried no data
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.Remove(path) // another process may be removing it too
		}
	}
}
