package autoscale

import (
	"context"
	"fmt"
	"regexp"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

// serviceARN captures the region, the cluster and the name of an ECS service.
var serviceARN = regexp.MustCompile(`^arn:[a-z-]+:ecs:([a-z0-9-]+):\d+:service/([\w-]+)/([\w-]+)$`)

// ecsService is a service of Amazon ECS, whose size is its desired count.
type ecsService struct {
	client             *awsauth.Client
	arn, cluster, name string
}

// ECS returns the ECS service with the given ARN. It sends no request. Errors are of kind Invalid.
func ECS(ctx context.Context, arn string) (Service, error) {
	parts := serviceARN.FindStringSubmatch(arn)
	if parts == nil {
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("%q is not an ARN of the form arn:aws:ecs:REGION:ACCOUNT:service/CLUSTER/NAME", arn))
	}
	session, err := awsauth.Load(ctx)
	if err != nil {
		return nil, err
	}
	client, err := session.ECS(ctx, parts[1])
	if err != nil {
		return nil, err
	}
	return ecsService{client: client, arn: arn, cluster: parts[2], name: parts[3]}, nil
}

// Size implements Service.
func (s ecsService) Size(ctx context.Context) (int, error) {
	var out struct {
		Services []struct {
			Status       string
			DesiredCount int
		}
	}
	in := map[string]any{"cluster": s.cluster, "services": []string{s.name}}
	if err := s.call(ctx, "DescribeServices", in, &out); err != nil {
		return 0, err
	}
	// ECS describes a deleted service for a while, as DRAINING and then as INACTIVE.
	if len(out.Services) == 0 || out.Services[0].Status != "ACTIVE" {
		return 0, fmt.Errorf("the service %s does not exist", s.arn)
	}
	return out.Services[0].DesiredCount, nil
}

// Resize implements Service. The request must contain no other setting, because the policy in
// terraform/modules/ecs would refuse it.
func (s ecsService) Resize(ctx context.Context, workers int) error {
	in := map[string]any{"cluster": s.cluster, "service": s.name, "desiredCount": workers}
	return s.call(ctx, "UpdateService", in, nil)
}

func (s ecsService) call(ctx context.Context, action string, in, out any) error {
	err := s.client.Call(ctx, action, in, out)
	if awsauth.ErrorCode(err) == "AccessDeniedException" {
		return fmt.Errorf("%w; the coordinator's role and its permissions boundary must allow ecs:%s on %s",
			err, action, s.arn)
	}
	return err
}
