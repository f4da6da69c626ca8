package s3_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/testutil/mototest"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/s3"
	"github.com/sabot-stream/sabot/objstore/storetest"
)

func motoBucket(t *testing.T, url, prefix string) *s3.Bucket {
	t.Helper()
	b, err := s3.Open(s3.Options{
		Bucket:      "sabot",
		Prefix:      prefix,
		Endpoint:    url,
		PathStyle:   true,
		Credentials: credentials.NewStaticV4("user", "secret", ""),
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestConformanceOnMoto(t *testing.T) {
	url := mototest.Start(t)
	if err := motoBucket(t, url, "").Create(context.Background()); err != nil {
		t.Fatal(err)
	}
	var n atomic.Int64
	storetest.Run(t, func(t *testing.T) objstore.Bucket { return motoBucket(t, url, fmt.Sprintf("part/%d", n.Add(1))) })
}
