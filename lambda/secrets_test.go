package lambda_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/mototest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A function takes its flags from secrets, and notices a rotation without a restart.
func TestSecrets(t *testing.T) {
	moto := mototest.Start(t)
	call := func(service, target, body string) string {
		r, _ := http.NewRequest(http.MethodPost, moto, strings.NewReader(body)) // the URL is valid
		r.Header.Set("X-Amz-Target", target)
		r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=a/20260101/eu-north-1/"+service+"/aws4_request, S")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		var out struct{ ARN string }
		if err := json.NewDecoder(response.Body).Decode(&out); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", target, response.Status, err)
		}
		return out.ARN
	}
	arn := call("secretsmanager", "secretsmanager.CreateSecret", `{"Name": "job", "SecretString": "hunter2"}`)
	// moto loads a service at its first call, which can take longer than the function's timeout.
	call("ssm", "AmazonSSM.PutParameter", `{"Name": "/job/other", "Type": "String", "Value": "x"}`)
	f := startFunction(t, "AWS_ENDPOINT_URL="+moto, "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b",
		fmt.Sprintf(`SABOT_SECRETS={"WHOLE": %q, "SABOT_LANES": "%[1]s:lanes::", "SABOT_AS": "%[1]s:name::",
		"SABOT_OUTPUT": "arn:aws:ssm:eu-north-1:123456789012:parameter/job/out"}`, arn))
	f.put(t, "a.jsonl", 0, 3)
	fails := func(want string) {
		t.Helper()
		got, _ := f.invoke("{}", time.Minute)
		if text := fmt.Sprint(got.failed); !strings.Contains(text, want) || strings.Contains(text+f.logged(), "hunter2") {
			t.Fatalf("the error is %s, want %q and no secret", text, want)
		}
	}
	rotate := func(lanes int) {
		call("secretsmanager", "secretsmanager.PutSecretValue",
			fmt.Sprintf(`{"SecretId": "job", "SecretString": "{\"lanes\": %d, \"name\": \"renamed\"}"}`, lanes))
	}
	fails(`the key "lanes"`)
	fails("ParameterNotFound")
	call("ssm", "AmazonSSM.PutParameter", `{"Name": "/job/out", "Type": "SecureString", "Value": "`+f.dir+`/private"}`)
	rotate(999)
	fails("--lanes")
	rotate(1)
	f.mustInvoke(t, time.Minute)
	if len(f.files(t, "private/*.jsonl")) == 0 || len(f.files(t, "state/renamed/CURRENT")) == 0 {
		t.Error("the job did not use the secrets")
	}
}

// The secret is the address of the bucket, which stops working like a password that has been rotated.
func TestFailedInvocationReadsItsSecretsAgain(t *testing.T) {
	var secret atomic.Value
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if value := secret.Load(); value != nil {
			fmt.Fprintf(w, `{"SecretString": %q}`, value)
		} else {
			http.Error(w, `{"__type": "AccessDeniedException"}`, http.StatusBadRequest)
		}
	}))
	defer manager.Close()
	f := startFunction(t, "AWS_ENDPOINT_URL="+manager.URL, "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b",
		"SABOT_AS=clicks", `SABOT_SECRETS={"SABOT_BUCKET": "arn:aws:secretsmanager:eu-north-1:123456789012:secret:a"}`)
	f.invoke("{}", time.Minute)
	tier.Wait(t, "the metric Failed", func() bool { return strings.Contains(f.logged(), `"Failed":1`) })

	old := filepath.Join(f.dir, "old")
	secret.Store(old)
	f.mustInvoke(t, time.Minute)
	if err := errors.Join(os.RemoveAll(old), os.WriteFile(old, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	secret.Store(filepath.Join(f.dir, "new"))
	f.put(t, "a.jsonl", 0, 1)
	if r := f.mustInvoke(t, time.Minute); r.Rows != 60 {
		t.Errorf("after the rotation, the reply is %+v", r)
	}
}
