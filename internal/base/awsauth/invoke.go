package awsauth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/sabot-stream/sabot/internal/base"
)

// Function calls one Lambda function through the Invoke API. The SDK's client for Lambda has 70,000
// lines, which every job would have to compile for this one call. A Function is safe for concurrent
// use.
type Function struct {
	session *Session
	client  aws.HTTPClient
	url     string
	region  string
}

// longestRun exceeds the time for which Lambda lets a function run. The API sends nothing
// meanwhile, so callers bound a call by the deadline that they have given the function.
const longestRun = 16 * time.Minute

// InvokeError is a response of the Invoke API to a call that it has not run.
type InvokeError struct {
	Status        int    // the HTTP status
	Code, Message string // either may be empty
}

func (e *InvokeError) Error() string {
	return fmt.Sprintf("Lambda answered %d %s: %s", e.Status, cmp.Or(e.Code, http.StatusText(e.Status)), e.Message)
}

// Function returns a client for the function with this ARN, or with this name in the session's region.
// It sends no request. Errors are of kind Invalid.
func (s *Session) Function(ctx context.Context, name string) (*Function, error) {
	region := s.Region()
	if parsed, err := arn.Parse(name); err == nil {
		region = parsed.Region
	}
	endpoint, err := s.serviceURL(ctx, "Lambda", "lambda", region)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("find the endpoint of function %s: %w", name, err))
	}
	path := "/2015-03-31/functions/" + httpbinding.EscapePath(name, true) + "/invocations"
	return &Function{session: s, client: s.httpClient(longestRun), url: strings.TrimSuffix(endpoint, "/") + path,
		region: region}, nil
}

// Invoke runs the function once, without retries, and waits for its reply. If failed is true, the
// reply describes the function's error. If Lambda refuses the call, the error is an [*InvokeError].
func (f *Function) Invoke(ctx context.Context, payload []byte) (reply []byte, failed bool, err error) {
	credentials, err := f.session.Retrieve(ctx)
	if err != nil {
		return nil, false, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(payload))
	if err != nil {
		return nil, false, err
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	if trace := os.Getenv("_X_AMZN_TRACE_ID"); trace != "" {
		r.Header.Set("X-Amzn-Trace-Id", trace) // Lambda uses it to stop recursive invocations
	}
	err = v4.NewSigner().SignHTTP(ctx, credentials, r, payloadHash(payload), "lambda", f.region, time.Now())
	if err != nil {
		return nil, false, err
	}
	response, err := f.client.Do(r)
	if err != nil {
		return nil, false, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var failure struct{ Message string }
		_ = json.NewDecoder(io.LimitReader(response.Body, maxErrorBody)).Decode(&failure) // the status is enough
		code, _, _ := strings.Cut(response.Header.Get("X-Amzn-Errortype"), ":")           // a URL may follow
		return nil, false, &InvokeError{Status: response.StatusCode, Code: code, Message: failure.Message}
	}
	reply, err = io.ReadAll(response.Body)
	return reply, response.Header.Get("X-Amz-Function-Error") != "", err
}
