package sqlcmd

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"

	"github.com/sabot-stream/sabot/internal/base/envfile"
)

// renewingTLS returns a configuration that checks its files at each handshake, because tools such
// as cert-manager renew a certificate without restarting the server.
func renewingTLS(certFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	p := &keyPair{certFile: certFile, keyFile: keyFile}
	first, err := p.load()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates: first.Certificates, // psql-wire offers TLS only if there are some
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			config, err := p.load()
			if err != nil {
				log.Warn("cannot load the new certificate, so the previous one stays in use", "error", err)
			}
			return config, nil
		},
	}, nil
}

// keyPair is a certificate with its key, in files that may change.
type keyPair struct {
	certFile, keyFile string

	mu         sync.Mutex
	chain, key []byte // as last read, even if invalid
	config     *tls.Config
}

// load returns the configuration for the last valid pair. It reports each invalid pair once.
func (p *keyPair) load() (*tls.Config, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	chain, chainErr := envfile.Read(p.certFile)
	key, keyErr := envfile.Read(p.keyFile)
	if p.config != nil && bytes.Equal(chain, p.chain) && bytes.Equal(key, p.key) {
		return p.config, nil
	}
	p.chain, p.key = chain, key
	if err := errors.Join(chainErr, keyErr); err != nil {
		return p.config, err
	}
	certificate, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return p.config, err
	}
	p.config = &tls.Config{Certificates: []tls.Certificate{certificate}}
	return p.config, nil
}
