package kafka

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Serve runs an in-memory broker, writes its address to w, and returns when r reaches EOF.
func Serve(r io.Reader, w io.Writer) error {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		return err
	}
	defer broker.Close()
	if _, err := fmt.Fprintln(w, broker.ListenAddrs()[0]); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return err
}

// startBroker runs Serve in a child process.
func startBroker(program []string) (addr string, stop func() error, err error) {
	cmd := exec.Command(program[0], program[1:]...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return "", nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", nil, err
	}
	if err := cmd.Start(); err != nil {
		return "", nil, fmt.Errorf("start a broker: %w", err)
	}
	stop = func() error { return errors.Join(in.Close(), cmd.Wait()) }
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("start a broker: %w", err), stop())
	}
	return strings.TrimSpace(line), stop, nil
}
