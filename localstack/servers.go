package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// grace is the time between SIGTERM and SIGKILL.
const grace = 5 * time.Second

// servers supervises the stack's child processes.
type servers struct {
	ended   context.CancelCauseFunc // called when any child exits
	log     *console
	running []*exec.Cmd
	done    sync.WaitGroup
}

// start starts a program with additional environment variables.
func (s *servers) start(path string, args []string, more ...string) error {
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), more...)
	log := &lineWriter{to: s.log}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.WaitDelay = 100 * time.Millisecond // a function that outlives the emulator keeps the pipe open
	// A separate process group shields the child from Ctrl-C, and lets stop signal its descendants.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", filepath.Base(path), err)
	}
	s.running = append(s.running, cmd)
	s.done.Go(func() {
		err := cmd.Wait()
		s.ended(fmt.Errorf("%s exited: %v", filepath.Base(path), err))
	})
	return nil
}

// stop terminates the children in reverse start order.
func (s *servers) stop() {
	gone := make(chan struct{})
	for i := len(s.running) - 1; i >= 0; i-- {
		s.signal(i, syscall.SIGTERM)
	}
	go func() {
		s.done.Wait()
		close(gone)
	}()
	select {
	case <-gone:
	case <-time.After(grace):
	}
	for i := range s.running { // also a function that has outlived the emulator
		s.signal(i, syscall.SIGKILL)
	}
	<-gone
}

func (s *servers) signal(i int, sig syscall.Signal) {
	_ = syscall.Kill(-s.running[i].Process.Pid, sig) // fails if the whole group has ended
}

// serve handles HTTP requests until ctx is done, and returns the URL.
func serve(ctx context.Context, s *servers, handler http.Handler) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := &http.Server{Handler: handler}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { s.ended(server.Serve(l)) }()
	return "http://" + l.Addr().String(), nil
}
