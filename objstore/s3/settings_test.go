package s3_test

import (
	"slices"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/s3"
)

// Settings reports the lifecycle rules and the versioning that are set on a bucket.
func TestSettings(t *testing.T) {
	m := miniotest.Start(t)
	m.Bucket("sabot")
	keys := credentials.NewStaticV4(miniotest.User, miniotest.Password, "")
	b, err := s3.Open(s3.Options{
		Bucket:      "sabot",
		Prefix:      "team",
		Endpoint:    m.Endpoint,
		PathStyle:   true,
		Credentials: keys,
	})
	if err != nil {
		t.Fatal(err)
	}
	if s, err := b.Settings(t.Context()); err != nil || s.Prefix != "team/" || len(s.Rules) > 0 || s.Versions {
		t.Errorf("settings of a new bucket: %+v, %v, want no rules and no versions", s, err)
	}
	c, err := minio.New(m.Endpoint[len("http://"):], &minio.Options{Creds: keys})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.EnableVersioning(t.Context(), "sabot"); err != nil {
		t.Fatal(err)
	}
	tagged := lifecycle.Filter{And: lifecycle.And{Prefix: "team/", Tags: []lifecycle.Tag{{Key: "k", Value: "v"}}}}
	err = c.SetBucketLifecycle(t.Context(), "sabot", &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "week", Status: "Enabled", RuleFilter: lifecycle.Filter{Prefix: "team/"},
			Expiration: lifecycle.Expiration{Days: 7}},
		{ID: "off", Status: "Disabled", RuleFilter: lifecycle.Filter{Prefix: "team/"},
			Expiration: lifecycle.Expiration{Days: 7}},
		{ID: "tagged", Status: "Enabled", RuleFilter: tagged, Expiration: lifecycle.Expiration{Days: 7}},
		{ID: "old", Status: "Enabled",
			NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := b.Settings(t.Context())
	want := []objstore.Rule{{Name: "week", Prefix: "team/", After: "7 days"}, {Name: "old", Old: true, After: "a day"}}
	if err != nil || !s.Versions || !slices.Equal(s.Rules, want) {
		t.Errorf("%+v, %v, want versions and the rules %+v", s, err, want)
	}
}
