// Package awstest isolates tests from the machine's AWS configuration, and verifies signatures.
package awstest

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The keys that Verify accepts. Their punctuation needs escaping.
const (
	AccessKey    = "ASIATEST"
	SecretKey    = "secret/+key"
	SessionToken = "session/+token=="
)

// Keys is the body of a profile with these keys.
const Keys = "aws_access_key_id=" + AccessKey + "\naws_secret_access_key=" + SecretKey +
	"\naws_session_token=" + SessionToken + "\n"

// Configure replaces the AWS configuration for one test with the text of a config file, and
// variables of the form NAME=VALUE. It returns the file's path.
func Configure(t testing.TB, config string, variables ...string) string {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
			_ = os.Unsetenv(name) // Setenv has checked the name, and will restore the value
		}
	}
	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", path)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path+".none")
	t.Setenv("MINIO_SHARED_CREDENTIALS_FILE", path+".none")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	return path
}

// Verify reports whether a query has a current Signature Version 4 for GET https://host/. It shares
// no code with the SDK.
func Verify(host, region, service string, query url.Values) bool {
	stamp := query.Get("X-Amz-Date")
	at, err := time.Parse("20060102T150405Z", stamp)
	lifetime, _ := time.ParseDuration(query.Get("X-Amz-Expires") + "s") // 0 has expired
	scope := at.Format("20060102") + "/" + region + "/" + service + "/aws4_request"
	if err != nil || time.Since(at) > lifetime || query.Get("X-Amz-Credential") != AccessKey+"/"+scope ||
		query.Get("X-Amz-Security-Token") != SessionToken {
		return false
	}
	unsigned := maps.Clone(query)
	unsigned.Del("X-Amz-Signature")
	request := fmt.Appendf(nil, "GET\n/\n%s\nhost:%s\n\nhost\n%x", strings.ReplaceAll(unsigned.Encode(), "+", "%20"),
		host, sha256.Sum256(nil))
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", stamp, scope, sha256.Sum256(request))
	key := []byte("AWS4" + SecretKey)
	for _, part := range append(strings.Split(scope, "/"), toSign) {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(part))
		key = h.Sum(nil)
	}
	return query.Get("X-Amz-Signature") == fmt.Sprintf("%x", key)
}
