package awsauth

import (
	"cmp"
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
)

//lint:file-ignore SA1019 Only the deprecated resolver reaches the clients of the credential chain.

// credentialEndpoints applies the configured endpoints to STS and SSO. The SDK builds these clients
// before it reads AWS_ENDPOINT_URL, so a local stack's profile would otherwise call real AWS.
func (s *Session) credentialEndpoints(ctx context.Context) config.LoadOptionsFunc {
	return config.WithEndpointResolverWithOptions(aws.EndpointResolverWithOptionsFunc(
		func(service, region string, _ ...any) (aws.Endpoint, error) {
			if url := s.Endpoint(ctx, service); url != "" {
				return aws.Endpoint{URL: url, SigningRegion: region, HostnameImmutable: true}, nil
			}
			return aws.Endpoint{}, &aws.EndpointNotFoundError{}
		}))
}

// Endpoint returns the configured URL of a service, or "". The service is an SDK id, such as "S3".
func (s *Session) Endpoint(ctx context.Context, service string) string {
	if ignore, _, _ := config.GetIgnoreConfiguredEndpoints(ctx, s.config.ConfigSources); ignore {
		return ""
	}
	// The environment precedes the profile. These lookups cannot fail.
	var url string
	for _, source := range s.config.ConfigSources {
		switch c := source.(type) {
		case config.EnvConfig:
			own, _, _ := c.GetServiceBaseEndpoint(ctx, service)
			url = cmp.Or(url, own, c.BaseEndpoint)
		case config.SharedConfig:
			own, _, _ := c.GetServiceBaseEndpoint(ctx, service)
			url = cmp.Or(url, own, c.BaseEndpoint)
		}
	}
	return url
}
