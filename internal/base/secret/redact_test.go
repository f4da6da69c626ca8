package secret

import (
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestRedact(t *testing.T) {
	t.Setenv("PGPASSWORD", "open sesame")
	t.Setenv("LOGIN", "swordfish")
	t.Setenv("SABOT_SECRETS", `{"LOGIN": "arn:aws:ssm:eu-west-1:1:parameter/login"}`)
	for text, want := range map[string]string{
		"dial postgres://ann:p@ss/w@db:5432/shop: refused":   "dial postgres://ann:[redacted]@db:5432/shop: refused",
		"host=db password='a b' user=ann":                    "host=db password=[redacted] user=ann",
		`Get "https://h/?X-Amz-Signature=abc&api_key=d&n=1"`: `Get "https://h/?X-Amz-Signature=[redacted]&api_key=[redacted]&n=1"`,
		`{"client_secret": "abc"}`:                           `{"client_secret": [redacted]}`,
		"Authorization: Bearer abc.def.ghi":                  "Authorization: Bearer [redacted]",
		"open sesame, open+sesame, swordfish":                "[redacted], [redacted], [redacted]",
		`column "token": not an int64`:                       `column "token": not an int64`,
		"password authentication failed at http://db:80/":    "password authentication failed at http://db:80/",
	} {
		if got := Redact(text); got != want {
			t.Errorf("Redact(%s) = %s, want %s", text, got, want)
		}
	}
}
