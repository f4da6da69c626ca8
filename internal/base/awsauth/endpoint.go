package awsauth

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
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

// serviceURL returns the configured URL of a service, or else its URL in a region. The name is the
// first label of the service's host names.
func (s *Session) serviceURL(ctx context.Context, sdkID, name, region string) (string, error) {
	if region == "" {
		return "", errors.New("the AWS region is not known: set AWS_REGION")
	}
	if url := s.Endpoint(ctx, sdkID); url != "" {
		return url, nil
	}
	// The SDK does not export its table of the partitions' domains. The credential chain links the
	// client for OIDC, whose hosts have the same form as those of Lambda, Glue and ECS.
	options := ssooidc.NewFromConfig(s.config).Options().EndpointOptions
	oidc, err := ssooidc.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, ssooidc.EndpointParameters{
		Region:       aws.String(region),
		UseDualStack: aws.Bool(options.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	if err != nil {
		return "", err
	}
	_, regionAndDomain, _ := strings.Cut(oidc.URI.Host, ".")
	if options.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled {
		name += "-fips"
	}
	return "https://" + name + "." + regionAndDomain, nil
}
