package redirect

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		from, method, to string
		follow           bool
	}{
		{"https://a.test", "POST", "https://A.test:443", true},
		{"http://a.test", "POST", "https://a.test", true},
		{"https://a.test", "GET", "https://a.test", false},
		{"https://a.test", "POST", "http://a.test", false},
		{"https://a.test", "POST", "https://a.test:8443", false},
		{"https://a.test", "POST", "https://sub.a.test", false},
	} {
		next := httptest.NewRequest(c.method, c.to+"/s3cret", nil)
		next.Response = &http.Response{}
		err := Check(next, []*http.Request{httptest.NewRequest("POST", c.from, nil)})
		if errors.Is(err, ErrRefused) == c.follow || (err != nil && strings.Contains(err.Error(), "s3cret")) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
