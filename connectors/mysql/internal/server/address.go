// Package server speaks to MySQL and MariaDB, and hides their differences: how they name
// transactions, report the state of the binlog, and start to send it.
//
// Errors that a retry may resolve have the kind Retry. Errors that only the user can resolve have
// the kind Invalid.
package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

// Address holds the connection settings.
type Address struct {
	URL, PasswordFile string
	RDSIAM            bool
	// TracksSession lets the server report changes of a session's state, which Conn.HasSnapshots needs.
	TracksSession bool
}

// The values of the parameter ssl-mode, as in MySQL's own clients.
const (
	sslDisabled       = "disabled"
	sslPreferred      = "preferred"
	sslRequired       = "required"
	sslVerifyCA       = "verify_ca"
	sslVerifyIdentity = "verify_identity"
)

var parameters = []string{"socket", "ssl-ca", "ssl-cert", "ssl-key", "ssl-mode"}

// Invalid returns an error that only the user can resolve.
func Invalid(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf(format, args...))
}

func (a Address) parse() (*url.URL, error) {
	u, err := url.Parse(a.URL) // its error would show the password
	if err != nil || (u.Scheme != "mysql" && u.Scheme != "mariadb") || hasSplitPassword(u) {
		return nil, Invalid("the url must look like mysql://USER@HOST:3306/DATABASE. A password follows the user " +
			"after a colon, with special characters in percent-encoding")
	}
	for name := range u.Query() {
		if !slices.Contains(parameters, name) {
			return nil, Invalid("the url has the unknown parameter %q: use %s", name, strings.Join(parameters, ", "))
		}
	}
	return u, nil
}

// hasSplitPassword reports whether a slash, a question mark or a number sign in the password has moved its
// rest to another part of the URL, which messages show.
func hasSplitPassword(u *url.URL) bool {
	firstName, _, _ := strings.Cut(u.RawQuery, "=")
	return strings.Contains(u.EscapedPath()+firstName+u.Fragment, "@")
}

func endpoint(u *url.URL) (network, address string) {
	if socket := u.Query().Get("socket"); socket != "" {
		return "unix", socket
	}
	return "tcp", net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), "3306"))
}

// Database returns the database that the URL names, or "".
func (a Address) Database() string {
	u, err := a.parse()
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(u.Path, "/")
}

// String returns the user and the server, without the password and the database.
func (a Address) String() string {
	u, err := a.parse()
	if err != nil {
		return "mysql"
	}
	_, address := endpoint(u)
	return "mysql://" + u.User.Username() + "@" + address
}

// password rereads the file or signs a new token each time, because both change while a job runs.
func (a Address) password(ctx context.Context, u *url.URL) (string, error) {
	switch {
	case a.RDSIAM && a.PasswordFile != "":
		return "", Invalid("with rds_iam, a token replaces the password: remove password_file")
	case a.RDSIAM:
		_, host := endpoint(u)
		signed, err := awsauth.Presign(ctx, "rds-db", host,
			url.Values{"Action": {"connect"}, "DBUser": {u.User.Username()}})
		if err != nil {
			return "", fmt.Errorf("sign a token for rds_iam: %w", err)
		}
		return strings.TrimPrefix(signed.String(), "https://"), nil
	case a.PasswordFile != "":
		b, err := os.ReadFile(a.PasswordFile)
		if err != nil {
			return "", Invalid("read the password file: %w", err)
		}
		return strings.TrimSpace(string(b)), nil
	}
	password, _ := u.User.Password()
	return password, nil
}

// sslMode returns the mode of the URL, or its default.
func (a Address) sslMode(u *url.URL) string {
	switch q := u.Query(); {
	case q.Has("ssl-mode"):
		return strings.ToLower(q.Get("ssl-mode"))
	case q.Has("ssl-ca"):
		return sslVerifyCA
	case a.RDSIAM: // the token is sent as it is
		return sslRequired
	}
	return sslPreferred
}

// tlsConfig returns nil if TLS is disabled.
func tlsConfig(u *url.URL, mode string) (*tls.Config, error) {
	q, config := u.Query(), &tls.Config{ServerName: u.Hostname(), InsecureSkipVerify: mode != sslVerifyIdentity}
	if q.Has("ssl-ca") {
		pem, err := os.ReadFile(q.Get("ssl-ca"))
		config.RootCAs = x509.NewCertPool()
		if err != nil || !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, Invalid("read ssl-ca: %w", cmp.Or(err, errors.New("the file has no certificates")))
		}
	}
	if q.Has("ssl-cert") {
		pair, err := tls.LoadX509KeyPair(q.Get("ssl-cert"), q.Get("ssl-key"))
		if err != nil {
			return nil, Invalid("read ssl-cert and ssl-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	switch mode {
	case sslDisabled:
		return nil, nil
	case sslPreferred, sslRequired, sslVerifyIdentity:
		return config, nil
	case sslVerifyCA:
		config.VerifyConnection = func(s tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
			for _, c := range s.PeerCertificates[1:] {
				options.Intermediates.AddCert(c)
			}
			if _, err := s.PeerCertificates[0].Verify(options); err != nil {
				return &tls.CertificateVerificationError{Err: err}
			}
			return nil
		}
		return config, nil
	}
	return nil, Invalid("ssl-mode is %q, but must be disabled, preferred, required, verify_ca or verify_identity", mode)
}
