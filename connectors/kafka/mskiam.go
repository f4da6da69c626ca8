package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

// mskIAM is the mechanism of aws-msk-iam-auth: the client sends a presigned request as JSON.
// franz-go's implementation cannot take the region from a profile.
type mskIAM struct{}

func (mskIAM) Name() string { return string(AWSMSKIAM) }

func (m mskIAM) Authenticate(ctx context.Context, broker string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(broker)
	if err != nil {
		return nil, nil, err
	}
	signed, err := awsauth.Presign(ctx, "kafka-cluster", host, url.Values{"Action": {"kafka-cluster:Connect"}})
	if err != nil {
		return nil, nil, err
	}
	payload := map[string]string{"version": "2020_10_22", "host": host, "user-agent": "sabot"}
	for name, values := range signed.Query() {
		payload[strings.ToLower(name)] = values[0]
	}
	message, err := json.Marshal(payload)
	return m, message, err
}

func (mskIAM) Challenge(response []byte) (done bool, _ []byte, err error) {
	if len(response) == 0 {
		return false, nil, errors.New("the broker did not confirm the IAM authentication")
	}
	return true, nil, nil
}
