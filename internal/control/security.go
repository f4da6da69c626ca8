package control

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Security configures authentication and encryption. The files are read whenever a connection is
// set up. The struct tags turn the fields into command-line flags.
type Security struct {
	TokenFile  string `help:"File with the secret token that all processes of the job share (default: the token itself in $SABOT_TOKEN)." placeholder:"FILE"`
	PlainToken bool   `name:"token-without-tls" help:"Allow the token to be sent to other machines without TLS, although it can then be intercepted."`
	CertFile   string `name:"tls-cert" help:"TLS certificate of this process." placeholder:"FILE"`
	KeyFile    string `name:"tls-key" help:"Private key of the certificate." placeholder:"FILE"`
	CAFile     string `name:"tls-ca" help:"Certificate authority. If set, peers must present a certificate signed by it." placeholder:"FILE"`
}

// tokenVariable is the environment variable that supplies the token if there is no token file.
const tokenVariable = "SABOT_TOKEN"

// tls returns the TLS configuration of a client or server, or nil if there are no certificates.
func (s Security) tls() (*tls.Config, error) {
	if s.CertFile == "" && s.KeyFile == "" && s.CAFile == "" {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if s.CertFile != "" || s.KeyFile != "" {
		pair, err := tls.LoadX509KeyPair(s.CertFile, s.KeyFile)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf(
				"load the certificate %s and key %s: %w", s.CertFile, s.KeyFile, err))
		}
		c.Certificates = []tls.Certificate{pair}
	}
	if s.CAFile != "" {
		pem, err := os.ReadFile(s.CAFile)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("read the CA certificates: %w", err))
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("%s contains no certificate in PEM format", s.CAFile))
		}
		c.RootCAs, c.ClientCAs, c.ClientAuth = pool, pool, tls.RequireAndVerifyClientCert
	}
	return c, nil
}

// loopback reports whether an address can be reached from this machine only.
func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}

// checkPlaintext returns an error if the token would cross the network unencrypted.
func (s Security) checkPlaintext(token secret.Token, conf *tls.Config, addr string) error {
	if !token.Set() || conf != nil || s.PlainToken || loopback(addr) {
		return nil
	}
	return base.WithKind(base.Invalid, fmt.Errorf(
		"%s can be reached from other machines, and without TLS others could read the token on the network: "+
			"pass --tls-cert, --tls-key and --tls-ca, or --token-without-tls if you trust the network",
		addr))
}

// server returns the options of a server at addr. It calls admitted with the address of each
// connection that has authenticated.
func (s Security) server(addr string, admitted func(addr string)) ([]grpc.ServerOption, error) {
	token, err := secret.ReadOr(s.TokenFile, tokenVariable)
	if err != nil {
		return nil, err
	}
	conf, err := s.tls()
	if err != nil {
		return nil, err
	}
	verifiesClients := conf != nil && conf.ClientCAs != nil
	if !token.Set() && !verifiesClients && !loopback(addr) {
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"listening on %s without a token would let anyone take part in the job: set --token-file or $SABOT_TOKEN, or "+
				"--tls-cert, --tls-key and --tls-ca, or listen on 127.0.0.1",
			addr))
	}
	if err := s.checkPlaintext(token, conf, addr); err != nil {
		return nil, err
	}
	if conf != nil && len(conf.Certificates) == 0 {
		return nil, base.WithKind(base.Invalid, errors.New("a server with TLS needs --tls-cert and --tls-key"))
	}
	var opts []grpc.ServerOption
	if conf != nil {
		opts = append(opts, grpc.Creds(credentials.NewTLS(conf)))
	}
	// The tap sees the headers of a call before any of its body is read, so a client without the
	// token cannot make the server allocate memory for large requests.
	return append(opts, grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
		if token.Set() && !token.In(call.Header.Get(authorization)) {
			return nil, status.Error(
				codes.Unauthenticated,
				"the token is missing or wrong: give all processes of the job the same --token-file or $SABOT_TOKEN")
		}
		if p, ok := peer.FromContext(ctx); ok {
			admitted(p.Addr.String())
		}
		return ctx, nil
	})), nil
}

// authorization is the header that carries the token.
const authorization = "authorization"

// client returns the options of a client for the server at addr.
func (s Security) client(addr string) ([]grpc.DialOption, error) {
	token, err := secret.ReadOr(s.TokenFile, tokenVariable)
	if err != nil {
		return nil, err
	}
	conf, err := s.tls()
	if err != nil {
		return nil, err
	}
	if err := s.checkPlaintext(token, conf, addr); err != nil {
		return nil, err
	}
	creds := insecure.NewCredentials()
	if conf != nil {
		creds = credentials.NewTLS(conf)
	}
	opts := []grpc.DialOption{grpc.WithTransportCredentials(creds)}
	if token.Set() {
		opts = append(opts, grpc.WithPerRPCCredentials(bearer{token}))
	}
	return opts, nil
}

// bearer adds the token to each call.
type bearer struct{ secret.Token }

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{authorization: b.Header()}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. It returns false because
// exposed has already checked the connection.
func (bearer) RequireTransportSecurity() bool { return false }
