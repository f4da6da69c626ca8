package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/sabot-stream/sabot"
)

// transactionTimeout bounds how long a crashed publisher can block read_committed consumers.
const transactionTimeout = time.Minute

// longTransactionTimeout is used to retry an output that timed out. It equals the brokers' default
// transaction.max.timeout.ms.
const longTransactionTimeout = 15 * time.Minute

// TLS configures encryption. The zero value verifies brokers against the system's CAs.
type TLS struct {
	CA         string // PEM file of CA certificates; defaults to the system's
	Cert, Key  string // optional PEM files for client authentication
	ServerName string // name to verify; defaults to each broker's host
	Insecure   bool   // skips verification; for tests only
}

// SASL configures authentication.
type SASL struct {
	Mechanism    Mechanism // defaults to SCRAM-SHA-512
	User         string
	Password     string
	PasswordFile string // replaces Password; read for every connection
}

// Mechanism is a SASL mechanism.
type Mechanism string

// The SASL mechanisms.
const (
	Plain       Mechanism = "PLAIN"
	ScramSHA256 Mechanism = "SCRAM-SHA-256"
	ScramSHA512 Mechanism = "SCRAM-SHA-512"
	OAuthBearer Mechanism = "OAUTHBEARER" // the password is the token, and there is no user
)

// String returns the user and the mechanism, without the password.
func (s SASL) String() string {
	return fmt.Sprintf("%s (%s)", s.User, cmp.Or(s.Mechanism, ScramSHA512))
}

// GoString hides the password from %#v.
func (s SASL) GoString() string { return s.String() }

// connection holds the options common to sources and sinks.
type connection struct {
	brokers []string
	tls     *TLS
	sasl    *SASL
}

func (c connection) validate() (problems []string) {
	if len(c.brokers) == 0 {
		problems = append(problems, `there are no brokers: list at least one, such as "127.0.0.1:9092"`)
	}
	for _, b := range c.brokers {
		if _, port, err := net.SplitHostPort(b); err != nil || port == "" {
			problems = append(problems, fmt.Sprintf("broker %q must be host:port, such as 127.0.0.1:9092", b))
		}
	}
	if t := c.tls; t != nil {
		if _, err := t.config(); err != nil {
			problems = append(problems, "tls: "+err.Error())
		}
	}
	if s := c.sasl; s != nil {
		switch s.Mechanism {
		case "", Plain, ScramSHA256, ScramSHA512, OAuthBearer:
		default:
			problems = append(problems, fmt.Sprintf("sasl: unknown mechanism %q: use %s, %s, %s or %s", s.Mechanism, Plain,
				ScramSHA256, ScramSHA512, OAuthBearer))
		}
		if s.User == "" && s.Mechanism != OAuthBearer {
			problems = append(problems, "sasl: the user is empty")
		}
		if (s.Password == "") == (s.PasswordFile == "") {
			problems = append(problems, "sasl: set either a password or a password file")
		} else if _, err := s.password(); err != nil {
			problems = append(problems, "sasl: "+err.Error())
		}
	}
	return problems
}

// invalid combines validation messages into one Invalid error, or nil if there are none.
func invalid(problems []string) error {
	switch len(problems) {
	case 0:
		return nil
	case 1:
		return sabot.WithKind(sabot.Invalid, errors.New(problems[0]))
	}
	return sabot.WithKind(sabot.Invalid, errors.New("several options are invalid:\n  "+strings.Join(problems, "\n  ")))
}

func (t *TLS) config() (*tls.Config, error) {
	config := &tls.Config{ServerName: t.ServerName, InsecureSkipVerify: t.Insecure, MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		pem, err := os.ReadFile(t.CA)
		if err != nil {
			return nil, fmt.Errorf("read the CA certificates: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM format", t.CA)
		}
	}
	if (t.Cert == "") != (t.Key == "") {
		return nil, errors.New("a client certificate needs both the certificate file and its key")
	}
	if t.Cert != "" {
		cert, err := tls.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, fmt.Errorf("read the client's certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	return config, nil
}

func (s *SASL) password() (string, error) {
	if s.PasswordFile == "" {
		return s.Password, nil
	}
	b, err := os.ReadFile(s.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}

func (s *SASL) mechanism() sasl.Mechanism {
	switch s.Mechanism {
	case Plain:
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := s.password()
			return plain.Auth{User: s.User, Pass: password}, err
		})
	case OAuthBearer:
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := s.password()
			return oauth.Auth{Token: token}, err
		})
	case ScramSHA256:
		return scram.Sha256(s.scram)
	}
	return scram.Sha512(s.scram)
}

func (s *SASL) scram(context.Context) (scram.Auth, error) {
	password, err := s.password()
	return scram.Auth{User: s.User, Pass: password}, err
}

// dial returns a client that connects lazily. The logger may be nil.
func (c connection) dial(log *slog.Logger, more ...kgo.Opt) (*kgo.Client, error) {
	if err := invalid(c.validate()); err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.brokers...),
		kgo.ClientID("sabot"),
		kgo.WithLogger(logger{log}),
		kgo.DialTimeout(5 * time.Second),
		kgo.RetryTimeout(20 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	if c.tls != nil {
		config, err := c.tls.config()
		if err != nil {
			return nil, sabot.WithKind(sabot.Invalid, err)
		}
		opts = append(opts, kgo.DialTLSConfig(config))
	}
	if c.sasl != nil {
		opts = append(opts, kgo.SASL(c.sasl.mechanism()))
	}
	client, err := kgo.NewClient(append(opts, more...)...)
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("set up the Kafka client: %w", err))
	}
	return client, nil
}

// ping checks connectivity and authentication.
func (c connection) ping(ctx context.Context, client *kgo.Client) error {
	if err := client.Ping(ctx); err != nil {
		return startupError(fmt.Errorf("connect to Kafka at %s: %w", strings.Join(c.brokers, ", "),
			explain(err, permDescribe, "*")))
	}
	return nil
}

// logger forwards franz-go's errors, but not its warnings about connections that it reopens.
type logger struct{ to *slog.Logger }

// Level implements kgo.Logger.
func (l logger) Level() kgo.LogLevel {
	if l.to == nil {
		return kgo.LogLevelNone
	}
	return kgo.LogLevelError
}

// Log implements kgo.Logger.
func (l logger) Log(_ kgo.LogLevel, msg string, args ...any) {
	l.to.Warn("kafka: "+msg, args...)
}
