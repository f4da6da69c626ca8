package sqlcmd

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"log/slog"
	"net"
	"sync"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/envfile"
	"github.com/sabot-stream/sabot/internal/sql/server"
)

// Security holds the flags that protect a SQL server, whether it runs alone or beside a job.
type Security struct {
	PasswordFile string `help:"File with the users, their passwords and their grants, or with one password; env:NAME reads a variable. Required beyond loopback." placeholder:"FILE"`
	TLSCert      string `name:"tls-cert" help:"Certificate in PEM format, env:NAME, or self-signed to generate one that clients cannot verify. Clients must then use TLS. Required beyond loopback." placeholder:"FILE"`
	TLSKey       string `name:"tls-key" help:"Private key of the certificate, or env:NAME." placeholder:"FILE"`
}

// selfSigned is the value of --tls-cert that generates a certificate.
const selfSigned = "self-signed"

// secure loads the users and the certificate. Both are required unless the address is loopback.
func (s Security) secure(address *net.TCPAddr, opt *server.Options) (err error) {
	if !address.IP.IsLoopback() && (s.PasswordFile == "" || s.TLSCert == "") {
		return usage("other machines can reach %s, so the server needs --password-file, and TLS with --tls-cert and "+
			"--tls-key. To serve only this machine, listen on 127.0.0.1", address)
	}
	if s.PasswordFile != "" {
		text, err := envfile.Read(s.PasswordFile)
		if err != nil {
			return usage("--password-file: %v", err)
		}
		opt.Users, err = server.ParseUsers(string(text))
		if err != nil {
			return usage("--password-file %s: %v", s.PasswordFile, err)
		}
	}
	switch {
	case s.TLSCert == selfSigned && s.TLSKey == "":
		opt.TLS, err = selfSignedTLS()
	case s.TLSCert != "" && s.TLSKey != "":
		opt.TLS, err = renewingTLS(s.TLSCert, s.TLSKey, opt.Log)
	case s.TLSCert != "" || s.TLSKey != "":
		return usage("--tls-cert and --tls-key must be used together")
	}
	if err != nil {
		return usage("--tls-cert and --tls-key: %v", err)
	}
	return nil
}

// selfSignedTLS returns a configuration with a new certificate, whose key never leaves the process.
func selfSignedTLS() (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := clock.Real().Now()
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "sabot"},
		DNSNames:    []string{"localhost"},
		NotBefore:   now.AddDate(0, 0, -1), // a client's clock may be behind
		NotAfter:    now.AddDate(2, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{signed}, PrivateKey: key}}}, nil
}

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
