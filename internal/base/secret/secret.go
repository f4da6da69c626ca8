// Package secret reads the tokens that the processes of a job share, and checks the token of a request. It
// never prints one.
package secret

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"os"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// shortest is how many characters a token needs.
const shortest = 16

// Token is a secret that both sides of a connection have. The zero value is none.
type Token struct{ text string }

// Read returns the token in a file, none if path is empty. Spaces around it do not count.
func Read(path string) (Token, error) {
	if path == "" {
		return Token{}, nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return Token{}, base.WithKind(base.Invalid, fmt.Errorf("read the token: %w", err))
	}
	return parse(string(b), path)
}

// ReadOr returns the token in a file or, if path is empty, that in an environment variable, which is
// how container services pass secrets. It returns none if neither is set.
func ReadOr(path, variable string) (Token, error) {
	text := os.Getenv(variable)
	if path != "" || text == "" {
		return Read(path)
	}
	return parse(text, "$"+variable)
}

// parse returns the token in text. The error names the place that text comes from.
func parse(text, place string) (Token, error) {
	t := strings.TrimSpace(text)
	if len(t) < shortest {
		return Token{}, base.WithKind(base.Invalid,
			fmt.Errorf("the token in %s has %d characters, and needs %d or more", place, len(t), shortest))
	}
	return Token{t}, nil
}

// Set reports whether there is a token.
func (t Token) Set() bool { return t.text != "" }

// Header returns the value of the header Authorization that carries the token.
func (t Token) Header() string { return "Bearer " + t.text }

// In reports whether one of the values of the header Authorization carries the token. How long it takes
// does not depend on how much of a wrong token is right.
func (t Token) In(headers []string) bool {
	want := sha256.Sum256([]byte(t.text))
	for _, h := range headers {
		got := sha256.Sum256([]byte(strings.TrimPrefix(h, "Bearer ")))
		if t.Set() && subtle.ConstantTimeCompare(got[:], want[:]) == 1 {
			return true
		}
	}
	return false
}

// String implements fmt.Stringer, so that no log shows the token.
func (Token) String() string { return "token" }

// GoString implements fmt.GoStringer for the same reason.
func (Token) GoString() string { return "token" }
