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
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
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
}

// InvokeError is a response of the Invoke API to a call that it has not run.
type InvokeError struct {
	Status        int    // the HTTP status
	Code, Message string // either may be empty
}

func (e *InvokeError) Error() string {
	return fmt.Sprintf("Lambda answered %d %s: %s", e.Status, cmp.Or(e.Code, http.StatusText(e.Status)), e.Message)
}

// Function returns a client for the function with this name or ARN in the session's region. It sends
// no request. Errors are of kind Invalid.
func (s *Session) Function(ctx context.Context, name string) (*Function, error) {
	endpoint, err := s.lambdaEndpoint(ctx)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("find the endpoint of function %s: %w", name, err))
	}
	client := s.config.HTTPClient // set if there is a custom CA bundle
	if client == nil {
		client = awshttp.NewBuildableClient()
	}
	path := "/2015-03-31/functions/" + httpbinding.EscapePath(name, true) + "/invocations"
	return &Function{session: s, client: client, url: strings.TrimSuffix(endpoint, "/") + path}, nil
}

// lambdaEndpoint returns the configured URL of Lambda, or else its URL in the region.
func (s *Session) lambdaEndpoint(ctx context.Context) (string, error) {
	if s.Region() == "" {
		return "", errors.New("the AWS region is not known: set AWS_REGION")
	}
	if url := s.Endpoint(ctx, "Lambda"); url != "" {
		return url, nil
	}
	// The SDK does not export its table of the partitions' domains. The credential chain links the
	// client for OIDC, whose hosts have the same form as Lambda's.
	options := ssooidc.NewFromConfig(s.config).Options().EndpointOptions
	oidc, err := ssooidc.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, ssooidc.EndpointParameters{
		Region:       aws.String(s.Region()),
		UseDualStack: aws.Bool(options.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	if err != nil {
		return "", err
	}
	_, regionAndDomain, _ := strings.Cut(oidc.URI.Host, ".")
	if options.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled {
		return "https://lambda-fips." + regionAndDomain, nil
	}
	return "https://lambda." + regionAndDomain, nil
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
	err = v4.NewSigner().SignHTTP(ctx, credentials, r, payloadHash(payload), "lambda", f.session.Region(), time.Now())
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
		_ = json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&failure) // the status is enough
		code, _, _ := strings.Cut(response.Header.Get("X-Amzn-Errortype"), ":")          // a URL may follow
		return nil, false, &InvokeError{Status: response.StatusCode, Code: code, Message: failure.Message}
	}
	reply, err = io.ReadAll(response.Body)
	return reply, response.Header.Get("X-Amz-Function-Error") != "", err
}
