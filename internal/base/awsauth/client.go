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

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/redirect"
)

// maxErrorBody limits how much of a failed response is read.
const maxErrorBody = 1 << 20

// service identifies an API that uses the AWS JSON 1.1 protocol.
type service struct {
	sdkID  string // selects the configured endpoint, as in AWS_ENDPOINT_URL_GLUE
	name   string // in signatures and host names
	target string // precedes the action in the header X-Amz-Target
}

// Client calls a service in the AWS JSON 1.1 protocol. The SDK's generated clients would add
// megabytes to every binary, and Glue's takes most of a minute to compile. A Client is safe for
// concurrent use.
type Client struct {
	session     *Session
	service     service
	region, url string
	http        aws.HTTPClient
	clock       clock.Clock

	noKeepAlive bool
}

// Glue returns a client for AWS Glue. If endpoint is empty, the client uses the configured URL, or
// else that of the region. It sends no request. Errors are of kind Invalid.
func (s *Session) Glue(ctx context.Context, region, endpoint string) (*Client, error) {
	glue := service{sdkID: "Glue", name: "glue", target: "AWSGlue"}
	if endpoint == "" {
		var err error
		if endpoint, err = s.serviceURL(ctx, glue.sdkID, glue.name, region); err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("find the endpoint of Glue: %w", err))
		}
	}
	return s.client(glue, region, endpoint), nil
}

// ECS returns a client for Amazon ECS, at the configured URL or else that of the region. It sends no
// request. Errors are of kind Invalid.
func (s *Session) ECS(ctx context.Context, region string) (*Client, error) {
	ecs := service{sdkID: "ECS", name: "ecs", target: "AmazonEC2ContainerServiceV20141113"}
	endpoint, err := s.serviceURL(ctx, ecs.sdkID, ecs.name, region)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("find the endpoint of ECS: %w", err))
	}
	return s.client(ecs, region, endpoint), nil
}

func (s *Session) client(api service, region, url string) *Client {
	return &Client{session: s, service: api, region: region, url: url, http: s.httpClient(0), clock: clock.Real()}
}

// httpClient returns a client with its own connections. The limit is that of silence.Transport.
func (s *Session) httpClient(limit time.Duration) aws.HTTPClient {
	template, hasCABundle := s.config.HTTPClient.(*awshttp.BuildableClient)
	if !hasCABundle {
		template = awshttp.NewBuildableClient()
	}
	return &http.Client{
		Transport: silence.Transport{Base: template.GetTransport(), Limit: limit},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if redirect.Check(next, via) != nil {
				return http.ErrUseLastResponse // the caller reports the status
			}
			return nil
		},
	}
}

// Call sends in as the JSON body of an action, and decodes the response into out, which may be nil.
//
// Call retries throttling, server errors, broken connections and expired credentials as often as
// the SDK would, and then returns an error of kind Retry. An attempt may have taken effect although
// it failed, so the action must be idempotent or conditional. Other refusals have no kind: the
// caller classifies them by their [ErrorCode].
func (c *Client) Call(ctx context.Context, action string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	policy := c.session.retryer()
	for attempt := 1; ; attempt++ {
		err := c.send(ctx, action, body, out)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%s %s: %w", c.service.sdkID, action, err)
		if !policy.IsErrorRetryable(err) && base.KindOf(err) != base.Retry {
			return err
		}
		if attempt >= cmp.Or(c.session.config.RetryMaxAttempts, policy.MaxAttempts()) {
			return base.WithKind(base.Retry, err)
		}
		if c.clock.Sleep(ctx, backoff(policy, attempt, err)) != nil {
			return base.WithKind(base.Retry, err)
		}
	}
}

// backoff returns the delay after a failed attempt. Throttled clients share a quota, so they wait for
// the SDK's random delay of up to several seconds.
func backoff(policy aws.Retryer, attempt int, failure error) time.Duration {
	if retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(failure).Bool() {
		if delay, err := policy.RetryDelay(attempt, failure); err == nil {
			return delay
		}
	}
	return 50 * time.Millisecond << min(attempt, 8)
}

func (c *Client) send(ctx context.Context, action string, body []byte, out any) error {
	credentials, err := c.session.Retrieve(ctx)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return base.WithKind(base.Invalid, err)
	}
	r.Close = c.noKeepAlive
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", c.service.target+"."+action)
	err = v4.NewSigner().SignHTTP(ctx, credentials, r, payloadHash(body), c.service.name, c.region, time.Now())
	if err != nil {
		return err
	}
	response, err := c.http.Do(r)
	if err != nil {
		return base.WithKind(base.Retry,
			fmt.Errorf("%w; a VPC needs a NAT gateway or an endpoint for %s", err, c.service.sdkID))
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return refusal(response)
	}
	reply, err := io.ReadAll(response.Body)
	if err == nil && out != nil {
		err = json.Unmarshal(reply, out)
	}
	return base.WithKind(base.Retry, err)
}

// refusal returns the error of a response, in the types that the SDK's retry policy recognizes.
func refusal(response *http.Response) error {
	var failure struct {
		Type    string `json:"__type"`
		Message string
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, maxErrorBody)).Decode(&failure) // the status is enough
	// The full form of a code is namespace#code:url.
	code, _, _ := strings.Cut(cmp.Or(response.Header.Get("X-Amzn-Errortype"), failure.Type), ":")
	code = code[strings.LastIndex(code, "#")+1:]
	var err error = &awshttp.ResponseError{
		RequestID: response.Header.Get("X-Amzn-Requestid"),
		ResponseError: &smithyhttp.ResponseError{
			Response: &smithyhttp.Response{Response: response},
			Err:      &smithy.GenericAPIError{Code: cmp.Or(code, "UnknownError"), Message: failure.Message},
		},
	}
	if response.StatusCode >= 500 || response.StatusCode == http.StatusTooManyRequests {
		return base.WithKind(base.Retry, err)
	}
	return err
}

// ErrorCode returns the code with which a service has refused a call, such as
// "EntityNotFoundException". It returns "" for nil and for all other errors.
func ErrorCode(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}
