package kafka_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kafka"
)

// Connections are encrypted and authenticated as the options say, and errors name the option.
func TestConnection(t *testing.T) {
	https := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	https.Close()
	// Parsing the machine's root certificates must not count against the timeout of a connection.
	if _, err := x509.SystemCertPool(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ca, password := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "password")
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: https.Certificate().Raw})
	for path, content := range map[string][]byte{ca: cert, password: []byte("secret\n")} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := cluster(t, 1, kfake.TLS(https.TLS), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "user", "secret"))
	for name, test := range map[string]struct {
		tls  *kafka.TLS
		sasl *kafka.SASL
		want string // part of the error; empty: none
	}{
		"right":               {&kafka.TLS{CA: ca}, &kafka.SASL{User: "user", PasswordFile: password}, ""},
		"wrong password":      {&kafka.TLS{CA: ca}, &kafka.SASL{User: "user", Password: "typo"}, "password"},
		"unknown authority":   {&kafka.TLS{}, &kafka.SASL{User: "user", Password: "secret"}, "unknown authority"},
		"no tls":              {nil, &kafka.SASL{User: "user", Password: "secret"}, "tls"},
		"no sasl":             {&kafka.TLS{CA: ca}, nil, "sasl"},
		"missing file":        {&kafka.TLS{CA: "no-such-file"}, nil, "no-such-file"},
		"two passwords":       {nil, &kafka.SASL{User: "user", Password: "a", PasswordFile: "b"}, "either a password or a password file"},
		"unknown mechanism":   {nil, &kafka.SASL{Mechanism: "GSSAPI", User: "user", Password: "a"}, "unknown mechanism"},
		"certificate, no key": {&kafka.TLS{Cert: ca}, nil, "its key"},
	} {
		t.Run(name, func(t *testing.T) {
			s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders, TLS: test.tls, SASL: test.sasl}
			_, _, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
			if (test.want == "" && err != nil) ||
				(test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want))) {
				t.Errorf("error is %v, want one with %q", err, test.want)
			}
			if text := fmt.Sprintf("%v %+v %#v", s, test.sasl, test.sasl); strings.Contains(text, "secret") ||
				(err != nil && strings.Contains(err.Error(), "secret")) {
				t.Errorf("the password is shown: %s, %v", text, err)
			}
		})
	}
}
