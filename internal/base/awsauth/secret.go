package awsauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/sabot-stream/sabot/internal/base"
)

// secretTimeout limits the silence in each attempt to read a secret, which delays an invocation.
const secretTimeout = 5 * time.Second

var (
	secretsManager = service{sdkID: "Secrets Manager", name: "secretsmanager", target: "secretsmanager"}
	parameterStore = service{sdkID: "SSM", name: "ssm", target: "AmazonSSM"}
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
		in := map[string]any{"Name": reference, "WithDecryption": true}
		err := s.readSecret(ctx, parameterStore, "GetParameter", a, in, &out)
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
	err := s.readSecret(ctx, secretsManager, "GetSecretValue", a, in, &out)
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

// readSecret calls an action in the region of a resource.
func (s *Session) readSecret(ctx context.Context, api service, action string, resource arn.ARN, in, out any) error {
	endpoint := "https://" + api.name + "." + resource.Region + ".amazonaws.com"
	if resource.Partition == "aws-cn" {
		endpoint += ".cn"
	}
	c := s.client(api, resource.Region, cmp.Or(s.Endpoint(ctx, api.sdkID), endpoint))
	c.http = s.httpClient(secretTimeout)
	c.noKeepAlive = true // an idle connection would not survive the freezing of a function
	switch err := c.Call(ctx, action, in, out); {
	case err == nil:
		return nil
	case base.KindOf(err) == base.Retry:
		return fmt.Errorf("read %s: %w", resource, err)
	default:
		return base.WithKind(base.Invalid, fmt.Errorf("read %s: %w; check that it exists, and that the role has "+
			"%s:%s on it and kms:Decrypt on its key", resource, err, api.name, action))
	}
}
