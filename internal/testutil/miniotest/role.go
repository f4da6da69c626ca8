package miniotest

import "github.com/minio/minio-go/v7/pkg/credentials"

// Role returns environment variables with temporary credentials that are restricted to a JSON IAM
// policy.
func (s *Server) Role(policy string) []string {
	s.t.Helper()
	role, err := credentials.NewSTSAssumeRole(s.Endpoint, credentials.STSAssumeRoleOptions{
		AccessKey:       User,
		SecretKey:       Password,
		Location:        "us-east-1",
		Policy:          policy,
		DurationSeconds: 3600,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	v, err := role.GetWithContext(nil)
	if err != nil {
		s.t.Fatalf("assume a role with the policy %s: %v", policy, err)
	}
	return []string{"AWS_ACCESS_KEY_ID=" + v.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + v.SecretAccessKey,
		"AWS_SESSION_TOKEN=" + v.SessionToken, "AWS_REGION=us-east-1"}
}
