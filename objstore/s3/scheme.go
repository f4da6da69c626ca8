package s3

import (
	"cmp"
	"context"
	"fmt"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/base/awsauth"
	"github.com/sabot-stream/sabot/objstore"
)

// Scheme opens s3://bucket/prefix.
func Scheme() objstore.Scheme {
	return objstore.Scheme{
		Name:   "s3",
		Form:   "s3://bucket/prefix",
		Params: []string{"endpoint", "region", "path_style", "anonymous"},
		Open:   openLocation,
	}
}

func openLocation(ctx context.Context, at objstore.Location) (objstore.Bucket, error) {
	session, err := awsauth.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("open S3 bucket %s: %w", at.Name, err)
	}
	o := Options{
		Bucket:    at.Name,
		Prefix:    at.Prefix,
		Endpoint:  cmp.Or(at.Params.Get("endpoint"), session.Endpoint(ctx, "S3")),
		Region:    cmp.Or(at.Params.Get("region"), session.Region()),
		PathStyle: at.Params.Get("path_style") == "true",
	}
	if at.Params.Get("anonymous") == "true" {
		o.Credentials = credentials.NewStatic("", "", "", credentials.SignatureAnonymous)
	}
	b, err := Open(o)
	if err != nil {
		return nil, err
	}
	return b, nil
}
