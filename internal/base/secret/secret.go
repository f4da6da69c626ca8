// Package secret loads and verifies the bearer tokens that the processes of a job share, and keeps
// the secrets of a process out of its messages.
package secret

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"os"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// shortest is the minimum length of a token.
const shortest = 16

// Token is a shared secret that is redacted when printed. The zero value means no token.
type Token struct{ text string }

// Read loads a token from a file and trims white space. An empty path yields the zero Token.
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

// ReadOr is like Read, but falls back to an environment variable if path is empty.
func ReadOr(path, variable string) (Token, error) {
	text := os.Getenv(variable)
	if path != "" || text == "" {
		return Read(path)
	}
	return parse(text, "$"+variable)
}

// Generate returns a random token, and its text for the user.
func Generate() (_ Token, text string) {
	text = rand.Text()
	return Token{text}, text
}

func parse(text, place string) (Token, error) {
	t := strings.TrimSpace(text)
	if len(t) < shortest {
		return Token{}, base.WithKind(base.Invalid,
			fmt.Errorf("the token in %s has %d characters, but needs at least %d", place, len(t), shortest))
	}
	return Token{t}, nil
}

// Set reports whether there is a token.
func (t Token) Set() bool { return t.text != "" }

// Header returns the token as the value of an Authorization header.
func (t Token) Header() string { return "Bearer " + t.text }

// In reports whether any Authorization header value carries the token. It compares in constant
// time.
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
