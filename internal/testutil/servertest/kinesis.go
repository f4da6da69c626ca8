package servertest

import (
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Kinesis is a kinesis-mock server, which keeps its streams in memory.
type Kinesis struct {
	Endpoint string
	server   *exec.Cmd
	dir      string
}

// loopback makes the server listen on 127.0.0.1 only, for which it has no option.
//
//go:embed loopback.js
var loopback []byte

// SharedKinesis is a server that a package's tests share. It starts on first use, and TestMain must
// stop it. The zero value is ready to use.
type SharedKinesis struct {
	once   sync.Once
	server *Kinesis
	err    error
}

// errNoKinesis reports that the server is not installed.
var errNoKinesis = errors.New("kinesis-mock is not installed")

// Get returns the server. It puts the test in the full tier.
func (s *SharedKinesis) Get(t testing.TB) *Kinesis {
	t.Helper()
	tier.Full(t)
	s.once.Do(func() { s.server, s.err = newKinesis() })
	if s.err != nil {
		t.Fatal(s.err)
	}
	// The SDK requires credentials, but the server accepts any.
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_REGION", "us-east-1")
	return s.server
}

// Stop ends the server.
func (s *SharedKinesis) Stop() {
	if s.server != nil {
		s.server.stop()
	}
}

func newKinesis() (*Kinesis, error) {
	program := tier.Find("SABOT_KINESIS", "kinesis/node_modules/kinesis-local")
	if program == "" {
		return nil,
			fmt.Errorf("%w: run make kinesis, or set SABOT_KINESIS to the folder of the npm package kinesis-local",
				errNoKinesis)
	}
	if _, err := exec.LookPath("node"); err != nil {
		return nil, fmt.Errorf("%w: it needs Node", errNoKinesis)
	}
	plain, err := freeport.New()
	if err != nil {
		return nil, err
	}
	tls, err := freeport.New()
	if err != nil {
		return nil, err
	}
	k := &Kinesis{Endpoint: "http://" + plain}
	if k.dir, err = os.MkdirTemp("", "sabot-kinesis-"); err != nil {
		return nil, err
	}
	script := filepath.Join(k.dir, "loopback.js")
	if err := os.WriteFile(script, loopback, 0o600); err != nil {
		return nil, errors.Join(err, os.RemoveAll(k.dir))
	}
	k.server = exec.Command("node", "-r", script, "main.js")
	k.server.Dir = program // where it looks for its certificate
	k.server.Env = append(os.Environ(), "KINESIS_MOCK_PLAIN_PORT="+freeport.Port(plain),
		"KINESIS_MOCK_TLS_PORT="+freeport.Port(tls),
		"SHARD_LIMIT=1000", "CREATE_STREAM_DURATION=10ms", "SPLIT_SHARD_DURATION=10ms", "MERGE_SHARDS_DURATION=10ms",
		"LOG_LEVEL=ERROR")
	if err := k.server.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(k.dir))
	}
	for range 600 {
		answer, err := http.Get(k.Endpoint + "/healthcheck")
		if err == nil {
			_ = answer.Body.Close() // any answer will do
			return k, nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	k.stop()
	return nil, errors.New("kinesis-mock does not answer after 30 s")
}

func (k *Kinesis) stop() {
	_ = k.server.Process.Kill() // it may have ended
	_ = k.server.Wait()         // returns that it was killed
	_ = os.RemoveAll(k.dir)     // it is temporary
}
