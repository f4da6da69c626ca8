package terraform

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	minio "github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/objstore/s3"
)

// TestPolicies runs a job with the role of each example on a server that enforces IAM policies, and again without
// each single right. The job must then fail.
func TestPolicies(t *testing.T) {
	w := newWorkspace(t)
	trial := newTrial(t, "../examples/flights", "--until-idle")
	var variables map[string]string
	for _, example := range []string{"lambda"} {
		all := w.apply("examples/"+example,
			w.settings(example, "input=s3://flights-in/*.parquet", "output=s3://flights-out/hourly")...)
		p := rolePolicy(t, all)
		if example == "lambda" {
			variables = functionVariables(t, all)
			trial.addReduced(variables, p, p.Statement...)
		}
		trial.add(example, variables, p, true)
	}
	state, err := url.Parse(variables["SABOT_BUCKET"])
	if err != nil {
		t.Fatal(err)
	}
	createBucket(t, trial.server, state.Host)
	createBucket(t, trial.server, "flights-out")
	flights, err := os.ReadFile("../testdata/flights.parquet")
	if err != nil {
		t.Fatal(err)
	}
	if err := createBucket(t, trial.server, "flights-in").Put(t.Context(), "flights.parquet", flights); err != nil {
		t.Fatal(err)
	}
	trial.run()
}

// TestStreamPolicies does the same for a job that reads and writes Kinesis streams.
func TestStreamPolicies(t *testing.T) {
	w := newWorkspace(t)
	file := filepath.Join(t.TempDir(), "clicks.yaml")
	trial := newTrial(t, "../cmd/sabot", "run", "--until-idle", "--job-file", file)
	text := fmt.Sprintf(`job: clicks
sources:
  clicks: {kinesis: {stream: clicks, endpoint: %q, columns: {page: string}}}
sinks:
  copies: {from: clicks, kinesis: {stream: copies, endpoint: %[1]q}}
`, trial.server.url)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	stream := "arn:aws:kinesis:us-east-1:123456789012:stream/"
	p := rolePolicy(t, w.apply("modules/role", "-var", "name=clicks", "-var", "service=lambda.amazonaws.com",
		"-var", "bucket=clicks-jobs", "-var", "prefix=jobs",
		"-var", fmt.Sprintf("read=[%q]", stream+"clicks"), "-var", fmt.Sprintf("write=[%q]", stream+"copies")))
	// moto ignores a request's stream, so the permissions for both streams are merged into one
	// statement.
	streams := statement{Sid: "Streams", Effect: "Allow", Resource: []string{"*"}}
	p.Statement = slices.DeleteFunc(p.Statement, func(s statement) bool {
		ofStream := strings.HasSuffix(s.Sid, "Stream")
		if ofStream {
			streams.Action = append(streams.Action, s.Action...)
		}
		return ofStream
	})
	slices.Sort(streams.Action)
	streams.Action = slices.Compact(streams.Action)
	p.Statement = append(p.Statement, streams)
	variables := map[string]string{"SABOT_BUCKET": "s3://clicks-jobs/jobs"}
	trial.add("all rights", variables, p, true)
	trial.addReduced(variables, p, streams)
	createBucket(t, trial.server, "clicks-jobs")
	for _, name := range []string{"clicks", "copies"} {
		trial.server.kinesis("CreateStream", fmt.Sprintf(`{"StreamName": %q, "ShardCount": 1}`, name))
	}
	trial.server.kinesis("PutRecord", fmt.Sprintf(`{"StreamName": "clicks", "PartitionKey": "a", "Data": %q}`,
		base64.StdEncoding.EncodeToString([]byte(`{"page": "home"}`))))
	trial.run()
}

// rolePolicy returns the policy of the module role among applied resources.
func rolePolicy(t *testing.T, all map[string]resource) (p policy) {
	t.Helper()
	for address, r := range all {
		if address == "aws_iam_role_policy.job" || strings.HasSuffix(address, "module.role.aws_iam_role_policy.job") {
			if err := json.Unmarshal([]byte(r.text(t, "policy")), &p); err != nil {
				t.Fatal(err)
			}
			return p
		}
	}
	t.Fatal("there is no role")
	return p
}

// functionVariables returns the environment of the function in the example for Lambda.
func functionVariables(t *testing.T, all map[string]resource) map[string]string {
	t.Helper()
	out := map[string]string{}
	environment := all["module.flights.aws_lambda_function.job"]["environment"].([]any)
	for k, v := range environment[0].(map[string]any)["variables"].(map[string]any) {
		out[k] = v.(string)
	}
	return out
}

func createBucket(t *testing.T, server aws, name string) *s3.Bucket {
	t.Helper()
	b, err := s3.Open(s3.Options{
		Bucket:      name,
		Endpoint:    server.url,
		PathStyle:   true,
		Credentials: minio.NewStaticV4("admin", "admin", ""),
	})
	if err == nil {
		err = b.Create(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}
