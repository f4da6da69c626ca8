package terraform

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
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

// statements returns the statements with the given IDs.
func (p policy) statements(sids ...string) []statement {
	return slices.DeleteFunc(slices.Clone(p.Statement), func(s statement) bool { return !slices.Contains(sids, s.Sid) })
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

// aws is a client of moto, or of a process that it has deployed.
type aws struct {
	t   *testing.T
	url string
}

// fields is a JSON object.
type fields = map[string]any

// admin is exempt from policies; see testdata/sitecustomize.py.
var admin = credentials{AccessKeyID: "admin", Secret: "admin"}

// try sends a request, which it signs unless service is empty, and returns the status and the body.
func (m aws) try(as credentials, service, method, path, text string, headers map[string]string) (int, []byte) {
	m.t.Helper()
	r, err := http.NewRequest(method, m.url+path, strings.NewReader(text))
	if err != nil {
		m.t.Fatal(err)
	}
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	if service != "" {
		hash := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
		r.Header.Set("X-Amz-Content-Sha256", hash)
		key := sdk.Credentials{AccessKeyID: as.AccessKeyID, SecretAccessKey: as.Secret, SessionToken: as.Session}
		if err := v4.NewSigner().SignHTTP(m.t.Context(), key, r, hash, service, region, time.Now()); err != nil {
			m.t.Fatal(err)
		}
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.StatusCode, body
}

// ok returns the body of a response that must be successful.
func (m aws) ok(status int, body []byte) []byte {
	m.t.Helper()
	if status != http.StatusOK {
		m.t.Fatalf("the request failed with status %d:\n%s", status, body)
	}
	return body
}

// send sends an unsigned request.
func (m aws) send(method, path, text string, headers map[string]string) []byte {
	m.t.Helper()
	return m.ok(m.try(credentials{}, "", method, path, text, headers))
}

// call sends a request of the IAM or STS API and returns the response.
func (m aws) call(service, action string, args ...string) []byte {
	m.t.Helper()
	form := url.Values{"Action": {action}}
	for i := 0; i < len(args); i += 2 {
		form.Set(args[i], args[i+1])
	}
	return m.ok(m.try(admin, service, "POST", "/", form.Encode(),
		map[string]string{"Content-Type": "application/x-www-form-urlencoded"}))
}

// rpc calls an API with AWS's JSON protocol. response may be nil.
func (m aws) rpc(as credentials, service, target string, request fields, response any) {
	m.t.Helper()
	body := m.ok(m.try(as, service, "POST", "/", m.encode(request),
		map[string]string{"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": target}))
	if response != nil {
		m.decode(body, response)
	}
}

// rest reads a resource of a REST API.
func (m aws) rest(service, path string, response any) {
	m.t.Helper()
	m.decode(m.ok(m.try(admin, service, "GET", path, "", nil)), response)
}

func (m aws) encode(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

func (m aws) decode(text []byte, into any) {
	m.t.Helper()
	if err := json.Unmarshal(text, into); err != nil {
		m.t.Fatalf("%v: %s", err, text)
	}
}

// s3 sends a request for a path of the form BUCKET/KEY.
func (m aws) s3(method, path, text string) []byte {
	m.t.Helper()
	return m.ok(m.try(admin, "s3", method, "/"+path, text, nil))
}

func (m aws) createBucket(name string) {
	m.t.Helper()
	m.s3("PUT", name,
		"<CreateBucketConfiguration><LocationConstraint>"+region+"</LocationConstraint></CreateBucketConfiguration>")
}

// list returns matching objects as BUCKET/KEY.
func (m aws) list(bucket, prefix, suffix string) (paths []string) {
	var response struct{ Contents []struct{ Key string } }
	if err := xml.Unmarshal(m.s3("GET", bucket+"?prefix="+prefix, ""), &response); err != nil {
		m.t.Fatal(err)
	}
	for _, object := range response.Contents {
		if strings.HasSuffix(object.Key, suffix) {
			paths = append(paths, bucket+"/"+object.Key)
		}
	}
	return paths
}

// secret resolves a secret of a task definition.
func (m aws) secret(as credentials, arn string) string {
	m.t.Helper()
	var response struct {
		SecretString string
		Parameter    struct{ Value string }
	}
	parts := strings.Split(arn, ":")
	if parts[2] == "ssm" {
		m.rpc(as, "ssm", "AmazonSSM.GetParameter", fields{"Name": arn, "WithDecryption": true}, &response)
		return response.Parameter.Value
	}
	m.rpc(as, "secretsmanager", "secretsmanager.GetSecretValue", fields{"SecretId": strings.Join(parts[:7], ":")}, &response)
	if len(parts) == 7 {
		return response.SecretString
	}
	var values map[string]string
	m.decode([]byte(response.SecretString), &values)
	return values[parts[7]]
}

// credentials authenticate as a role.
type credentials struct {
	AccessKeyID string `xml:"AccessKeyId"`
	Secret      string `xml:"SecretAccessKey"`
	Session     string `xml:"SessionToken"`
}

// env returns the variables that give a process these credentials.
func (c credentials) env(m aws) []string {
	return []string{
		"AWS_ENDPOINT_URL=" + m.url,
		"AWS_ACCESS_KEY_ID=" + c.AccessKeyID,
		"AWS_SECRET_ACCESS_KEY=" + c.Secret,
		"AWS_SESSION_TOKEN=" + c.Session,
	}
}

// role creates a role with a policy, and assumes it.
func (m aws) role(name string, p policy) credentials {
	m.t.Helper()
	m.call("iam", "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[]}`)
	m.call("iam", "PutRolePolicy", "RoleName", name, "PolicyName", "job", "PolicyDocument", m.encode(p))
	return m.assume("arn:aws:iam::123456789012:role/" + name)
}

func (m aws) assume(role string) credentials {
	m.t.Helper()
	body := m.call("sts", "AssumeRole", "RoleArn", role, "RoleSessionName", "test")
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
	m.send("POST", "/moto-api/reset-auth", "0", map[string]string{"Content-Type": "text/plain"})
}
