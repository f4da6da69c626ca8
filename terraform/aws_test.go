package terraform

import (
	"encoding/json"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// policy is an IAM policy.
type policy struct {
	Version   string
	Statement []statement
}

type statement struct {
	Sid              string
	Effect           string
	Action, Resource []string
}

// without returns the policy without one action of a statement.
func (p policy) without(sid, action string) policy {
	less := policy{Version: p.Version}
	for _, s := range p.Statement {
		if s.Sid == sid {
			var rest []string
			for _, a := range s.Action {
				if a != action {
					rest = append(rest, a)
				}
			}
			s.Action = rest
		}
		if len(s.Action) > 0 {
			less.Statement = append(less.Statement, s)
		}
	}
	return less
}

// aws is a moto server.
type aws struct {
	t   *testing.T
	url string
}

// call sends a request of the IAM or STS API and returns the response.
func (m aws) call(service, action string, args ...string) []byte {
	m.t.Helper()
	form := url.Values{"Action": {action}}
	for i := 0; i < len(args); i += 2 {
		form.Set(args[i], args[i+1])
	}
	return m.post("", form.Encode(), map[string]string{
		"Content-Type":  "application/x-www-form-urlencoded",
		"Authorization": signedFor(service),
	})
}

// kinesis sends a request of the Kinesis API.
func (m aws) kinesis(action, body string) {
	m.t.Helper()
	m.post("", body, map[string]string{
		"Content-Type":  "application/x-amz-json-1.1",
		"X-Amz-Target":  "Kinesis_20131202." + action,
		"Authorization": signedFor("kinesis"),
	})
}

// signedFor returns a header from which moto takes the service. It checks no signature before it enforces policies.
func signedFor(service string) string {
	return "AWS4-HMAC-SHA256 Credential=admin/20260101/us-east-1/" + service +
		"/aws4_request, SignedHeaders=host, Signature=none"
}

func (m aws) post(path, text string, headers map[string]string) []byte {
	m.t.Helper()
	r, err := http.NewRequest(http.MethodPost, m.url+path, strings.NewReader(text))
	if err != nil {
		m.t.Fatal(err)
	}
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		m.t.Fatalf("moto answers %s (%v):\n%s", resp.Status, err, body)
	}
	return body
}

// credentials authenticate as a role.
type credentials struct {
	AccessKeyID string `xml:"AccessKeyId"`
	Secret      string `xml:"SecretAccessKey"`
	Session     string `xml:"SessionToken"`
}

// role creates a role with a policy, and assumes it.
func (m aws) role(name string, p policy) credentials {
	m.t.Helper()
	document, err := json.Marshal(p)
	if err != nil {
		m.t.Fatal(err)
	}
	m.call("iam", "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[]}`)
	m.call("iam", "PutRolePolicy", "RoleName", name, "PolicyName", "job", "PolicyDocument", string(document))
	body := m.call("sts", "AssumeRole", "RoleArn", "arn:aws:iam::123456789012:role/"+name, "RoleSessionName", "test")
	var response struct {
		Credentials credentials `xml:"AssumeRoleResult>Credentials"`
	}
	if err := xml.Unmarshal(body, &response); err != nil || response.Credentials.Session == "" {
		m.t.Fatalf("moto returned no credentials (%v):\n%s", err, body)
	}
	return response.Credentials
}

// enforce makes the server check the permissions of each request from now on.
func (m aws) enforce() {
	m.t.Helper()
	m.post("/moto-api/reset-auth", "0", map[string]string{"Content-Type": "text/plain"})
}
