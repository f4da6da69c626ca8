package awsauth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
)

const (
	requestTimeout = 5 * time.Second
	maxResponse    = 1 << 20
)

// operation is a call in the AWS JSON 1.1 protocol. The SDK's clients for these two calls would
// add megabytes to every function.
type operation struct{ sdkID, target, action string }

var (
	getSecretValue = operation{"Secrets Manager", "secretsmanager", "GetSecretValue"}
	getParameter   = operation{"SSM", "AmazonSSM", "GetParameter"}
)

// Secret returns the value of an SSM parameter or a Secrets Manager secret, given its ARN. As in
// ECS, a secret's ARN may be followed by :json-key:version-stage:version-id, each of which may be
// empty. Errors never contain the value.
func (s *Session) Secret(ctx context.Context, reference string) (string, error) {
	a, err := arn.Parse(reference)
	switch {
	case err != nil || a.Region == "":
	case a.Service == "secretsmanager" && strings.HasPrefix(a.Resource, "secret:"):
		return s.secretValue(ctx, a)
	case a.Service == "ssm" && strings.HasPrefix(a.Resource, "parameter/"):
		var out struct{ Parameter struct{ Value string } }
		err := s.call(ctx, getParameter, a, map[string]any{"Name": reference, "WithDecryption": true}, &out)
		return out.Parameter.Value, err
	}
	// The reference is not quoted, because it may be the secret itself.
	return "", base.WithKind(base.Invalid, errors.New("expected the ARN of a Secrets Manager secret or an SSM parameter"))
}

func (s *Session) secretValue(ctx context.Context, a arn.ARN) (string, error) {
	parts := strings.Split(a.Resource+":::", ":")
	a.Resource = "secret:" + parts[1]
	in := struct {
		ID      string `json:"SecretId"`
		Stage   string `json:"VersionStage,omitempty"`
		Version string `json:"VersionId,omitempty"`
	}{a.String(), parts[3], parts[4]}
	var out struct {
		SecretString string
		SecretBinary []byte
	}
	err := s.call(ctx, getSecretValue, a, in, &out)
	value, key := cmp.Or(out.SecretString, string(out.SecretBinary)), parts[2]
	if err != nil || key == "" {
		return value, err
	}
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(value), &members) != nil || members[key] == nil {
		return "", base.WithKind(base.Invalid, fmt.Errorf("secret %s is not a JSON object with the key %q", a, key))
	}
	var text string
	if json.Unmarshal(members[key], &text) != nil { // such as the port in a database's secret
		text = string(members[key])
	}
	return text, nil
}

// call runs an operation on a resource, with the SDK's retry policy.
func (s *Session) call(ctx context.Context, op operation, resource arn.ARN, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	policy := s.Config().Retryer()
	for attempt := 1; ; attempt++ {
		switch err := s.send(ctx, op, resource, body, out); {
		case err == nil:
			return nil
		case !policy.IsErrorRetryable(err) && base.KindOf(err) != base.Retry:
			return base.WithKind(base.Invalid, fmt.Errorf("read %s: %w; check that it exists, and that the role has "+
				"%s:%s on it and kms:Decrypt on its key", resource, err, resource.Service, op.action))
		case attempt == policy.MaxAttempts() || clock.Real().Sleep(ctx, 50*time.Millisecond<<attempt) != nil:
			return base.WithKind(base.Retry, fmt.Errorf("read %s: %w", resource, err))
		}
	}
}

func (s *Session) send(ctx context.Context, op operation, resource arn.ARN, body []byte, out any) error {
	credentials, err := s.Retrieve(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	endpoint := "https://" + resource.Service + "." + resource.Region + ".amazonaws.com"
	if resource.Partition == "aws-cn" {
		endpoint += ".cn"
	}
	endpoint = cmp.Or(s.Endpoint(ctx, op.sdkID), endpoint)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Close = true // an idle connection would not survive the freezing of a function
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", op.target+"."+op.action)
	err = v4.NewSigner().SignHTTP(ctx, credentials, r, payloadHash(body), resource.Service, resource.Region, time.Now())
	if err != nil {
		return err
	}
	client := s.config.HTTPClient // set if there is a custom CA bundle
	if client == nil {
		client = awshttp.NewBuildableClient()
	}
	response, err := client.Do(r)
	if err != nil {
		return base.WithKind(base.Retry, fmt.Errorf("%w; a VPC needs a NAT gateway or an endpoint for %s", err, op.sdkID))
	}
	defer response.Body.Close()
	return decodeResponse(response, out)
}

func decodeResponse(response *http.Response, out any) error {
	d := json.NewDecoder(io.LimitReader(response.Body, maxResponse))
	if response.StatusCode == http.StatusOK {
		return base.WithKind(base.Retry, d.Decode(out))
	}
	var failure struct {
		Type    string `json:"__type"` // the code, optionally after a namespace and #
		Message string
	}
	_ = d.Decode(&failure) // without a body, the status has to do
	code := failure.Type[strings.LastIndex(failure.Type, "#")+1:]
	return &smithyhttp.ResponseError{
		Response: &smithyhttp.Response{Response: response},
		Err:      &smithy.GenericAPIError{Code: code, Message: failure.Message},
	}
}
