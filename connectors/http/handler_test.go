package http_test

import (
	"bufio"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	sabothttp "github.com/sabot-stream/sabot/connectors/http"
)

const oneOrder = `{"shop":"a","cents":1}`

// accepted sends a request with one row, and commits it.
func (i *inbox) accepted(body string, headers ...string) {
	i.t.Helper()
	answer := i.post(body, headers...)
	i.read(1)
	i.commit()
	i.want(answer, "204")
}

// raw sends the headers and body of a POST, closes its side of the connection, and returns the status.
func (i *inbox) raw(request string) int {
	i.t.Helper()
	c, err := net.Dial("tcp", i.source.Listen)
	if err != nil {
		i.t.Fatal(err)
	}
	defer c.Close()
	_, err = io.WriteString(c, "POST / HTTP/1.1\r\n"+request)
	if err := errors.Join(err, c.(*net.TCPConn).CloseWrite()); err != nil {
		i.t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		i.t.Fatal(err)
	}
	return response.StatusCode
}

func gzipped(text string) string {
	var out strings.Builder
	z := gzip.NewWriter(&out)
	_, _ = io.WriteString(z, text) // a Builder never fails
	_ = z.Close()
	return out.String()
}

func TestCrossSiteRequests(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	i.want(i.post(oneOrder, "Sec-Fetch-Site", "cross-site"), "403")
	i.want(i.post(oneOrder, "Sec-Fetch-Site", "same-site"), "403")
	i.want(i.post(oneOrder, "Origin", "https://example.com"), "403")
	i.want(i.post(oneOrder, "Origin", "null"), "403")
	if got := i.raw("Host: rebound.test\r\nOrigin: http://rebound.test\r\n\r\n"); got != 403 {
		t.Errorf("with DNS rebinding: status %d, want 403", got)
	}
	i.accepted(oneOrder, "Origin", "http://"+i.source.Listen)

	const token = "0123456789abcdef"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	i.want(i.post(oneOrder, "Origin", "https://example.com"), "403 requests from web pages need a token")
	i = open(t, sabothttp.Source{Like: order{}, TokenFile: tokenFile})
	i.accepted(oneOrder, "Origin", "https://example.com", "Authorization", "Bearer "+token)
}

func TestTruncatedBodyIsNotAcknowledged(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	for _, framing := range []string{"Content-Length: 99\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n63\r\n"} {
		if got := i.raw("Host: a\r\n" + framing + oneOrder); got != 400 {
			t.Errorf("%q: status %d, want 400", framing, got)
		}
	}
}

func TestBudgetCoversAllBodies(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	huge := oneOrder + strings.Repeat(" ", bufferBytes)
	const tooLarge = "413 the body has more than 65536 bytes: send smaller requests, or raise --memory"
	i.want(i.post(huge), tooLarge)
	i.want(i.post(gzipped(huge), "Content-Encoding", "gzip"), tooLarge)
	i.want(i.post(gzipped(oneOrder)[:30], "Content-Encoding", "gzip"), "400")
	i.want(i.post(oneOrder, "Content-Encoding", "br"), "415")
	i.want(i.post(strings.Repeat(oneOrder, 10), "Idempotency-Key", strings.Repeat("k", 8000)), "413 the rows need")
	i.accepted(gzipped(oneOrder), "Content-Encoding", "gzip") // needs the whole budget, so nothing has leaked
	i.accepted(oneOrder, "Idempotency-Key", strings.Repeat("k", 8000))

	var answers []<-chan string
	for range 10 {
		answers = append(answers, i.post(`{"cents":1,"shop":"`+strings.Repeat("x", bufferBytes*2/3)+`"}`))
	}
	for range answers {
		if n := len(i.read(1)); n != 1 {
			t.Fatalf("%d requests are in memory, but only one fits", n)
		}
		i.commit()
	}
	for _, a := range answers {
		i.want(a, "204")
	}
}

func TestUnknownFieldsAreNamed(t *testing.T) {
	i := open(t, sabothttp.Source{Like: order{}})
	i.want(i.post(`{"refused":1,"cents":"many"}`), "400")
	long := strings.Repeat("n", 1000)
	i.accepted(`{"shop":"a","cents":1,"coupon":2,"` + long + `":3}`)
	if len(i.unknown) != 2 || i.unknown["coupon"] != 1 || i.unknown[long[:256]+"..."] != 1 {
		t.Errorf("unknown fields: %v", i.unknown)
	}
}

func TestFirehose(t *testing.T) {
	const key = "0123456789abcdef"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	i := open(t, sabothttp.Source{Like: order{}, TokenFile: tokenFile, MaxBody: 2000})
	var records []string
	for _, data := range []string{gzipped(oneOrder + oneOrder), "text", gzipped(strings.Repeat(" ", 9999)), oneOrder} {
		records = append(records, `{"data":"`+base64.StdEncoding.EncodeToString([]byte(data))+`"}`)
	}
	body := `{"requestId":"r1","timestamp":1,"records":[` + strings.Join(records, ",") + `]}`
	headers := []string{"X-Amz-Firehose-Request-Id", "r1", "X-Amz-Firehose-Access-Key", key}
	const reply = ` {"requestId":"r1","timestamp":`
	i.want(i.post(body, headers[:2]...), "401"+reply)
	i.want(i.post(oneOrder, headers...), "400"+reply)
	answer := i.post(body, headers...)
	if rows := i.read(3); len(rows) != 3 || len(i.bad) != 2 {
		t.Errorf("rows %+v and dead letters %+v, want 3 and 2", rows, i.bad)
	}
	i.commit()
	i.want(answer, "200"+reply)
	i.want(i.post(body, headers...), "200"+reply) // a duplicate needs no commit
}
