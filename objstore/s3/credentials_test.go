package s3_test

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/awstest"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/s3"
)

// account issues credentials in several protocols. Its S3 accepts only the current key.
type account struct {
	url                      string
	store                    http.Handler
	key, lifetime            atomic.Int64
	issued, unsigned, probes atomic.Int64
	down                     atomic.Bool // no credentials are issued
}

func startAccount(t *testing.T) *account {
	backend := s3mem.New()
	if err := backend.CreateBucket("sabot"); err != nil {
		t.Fatal(err)
	}
	a := &account{store: gofakes3.New(backend).Server()}
	a.lifetime.Store(int64(time.Hour))
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

func (a *account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, auth := fmt.Sprint("KEY", a.key.Load()), r.Header.Get("Authorization")
	switch path := r.URL.Path; {
	case a.down.Load() && !strings.HasPrefix(path, "/sabot"):
		a.probes.Add(1)
		w.WriteHeader(http.StatusNotFound)
	case strings.HasSuffix(path, "/token"), strings.HasSuffix(path, "/security-credentials/"):
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, "role")
	case !strings.HasPrefix(path, "/sabot"):
		a.issue(w, r.FormValue("Action"), key)
	case auth == "":
		a.unsigned.Add(1)
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	case !strings.Contains(auth, key+"/") && r.Method == http.MethodGet: // avoids minio-go's backoff
		http.Error(w, "<Error><Code>TokenRefreshRequired</Code></Error>", http.StatusBadRequest)
	case !strings.Contains(auth, key+"/"):
		http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
	case !strings.Contains(auth, "/eu-north-1/"):
		http.Error(w, "<Error><Code>AuthorizationHeaderMalformed</Code></Error>", http.StatusBadRequest)
	default:
		a.store.ServeHTTP(w, r)
	}
}

func (a *account) issue(w http.ResponseWriter, action, key string) {
	a.issued.Add(1)
	end := time.Now().Add(time.Duration(a.lifetime.Load())).UTC()
	if action != "" {
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId>
			<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>
			</Credentials></%[1]sResult></%[1]sResponse>`, action, key, end.Format(time.RFC3339))
		return
	}
	fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "s", "Token": "t", "Expiration": %q,
		"roleCredentials": {"accessKeyId": %q, "secretAccessKey": "s", "sessionToken": "t", "expiration": %d}}`,
		key, end.Format(time.RFC3339Nano), key, end.UnixMilli())
}

func (a *account) configure(t *testing.T, profile string, variables ...string) string {
	return awstest.Configure(t, "[default]\nregion=eu-north-1\nendpoint_url="+a.url+"\n"+profile, variables...)
}

func put(t *testing.T, url string) error {
	b, err := s3.Scheme().OpenURL(t.Context(), url)
	if err != nil {
		return err
	}
	defer b.Close()
	return b.Put(t.Context(), "a", []byte("a"))
}

func writeFile(t *testing.T, path, text string) string {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

const (
	role       = "arn:aws:iam::123456789012:role/job"
	assumeRole = "role_arn=" + role + "\nsource_profile=user\n[profile user]\n"
)

func TestCredentialSources(t *testing.T) {
	a, home := startAccount(t), t.TempDir()
	keys := writeFile(t, home+"/keys", `{"Version": 1, "AccessKeyId": "KEY0", "SecretAccessKey": "s"}`)
	writeFile(t, fmt.Sprintf("%s/.aws/sso/cache/%x.json", home, sha1.Sum([]byte("https://sso"))),
		`{"accessToken": "t", "expiresAt": "2100-01-01T00:00:00Z"}`)
	for name, c := range map[string][]string{
		"assume role":  {assumeRole + awstest.Keys},
		"process":      {"credential_process=cat " + keys},
		"sso":          {"sso_start_url=https://sso\nsso_region=us-east-1\nsso_account_id=1\nsso_role_name=r", "HOME=" + home},
		"web identity": {"", "AWS_ROLE_ARN=" + role, "AWS_WEB_IDENTITY_TOKEN_FILE=" + keys},
		"container":    {"", "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + a.url},
		"instance":     {"", "AWS_EC2_METADATA_DISABLED=false", "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + a.url},
		"variables": {"", "AWS_ACCESS_KEY_ID=KEY0", "AWS_SECRET_ACCESS_KEY=s", "AWS_ENDPOINT_URL=wrong",
			"AWS_ENDPOINT_URL_S3=" + a.url},
		"minio": {"", "MINIO_ROOT_USER=KEY0", "MINIO_ROOT_PASSWORD=s"},
	} {
		t.Run(name, func(t *testing.T) {
			a.configure(t, c[0], c[1:]...)
			a.issued.Store(0)
			if err := errors.Join(put(t, "s3://sabot"), put(t, "s3://sabot")); err != nil || a.issued.Load() > 1 {
				t.Errorf("two buckets needed %d credentials, want at most 1: %v", a.issued.Load(), err)
			}
		})
	}
}

func TestUnsignedRequests(t *testing.T) {
	a := startAccount(t)
	a.down.Store(true)
	for name, c := range map[string][]string{
		"refused role":    {assumeRole + awstest.Keys},
		"failed process":  {"credential_process=echo hunter2"},
		"missing profile": {"", "AWS_PROFILE=typo"},
		"empty profile":   {"", "AWS_PROFILE=default"},
		"half a key":      {"", "AWS_ACCESS_KEY_ID=KEY0"},
	} {
		a.configure(t, c[0], c[1:]...)
		err := put(t, "s3://sabot")
		if base.KindOf(err) != base.Invalid || a.unsigned.Load() > 0 || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v after %d unsigned requests, want Invalid and none", name, err, a.unsigned.Load())
		}
	}
	a.configure(t, "") // the last case may have left a profile that does not exist
	anonymousErr := put(t, "s3://sabot?anonymous=true")
	if a.unsigned.Load() != 1 {
		t.Errorf("anonymous=true sent no unsigned request: %v", anonymousErr)
	}
	a.configure(t, "", "AWS_EC2_METADATA_DISABLED=false", "AWS_EC2_METADATA_SERVICE_ENDPOINT="+a.url)
	a.probes.Store(0)
	for range 3 {
		if err := put(t, "s3://sabot"); !strings.Contains(fmt.Sprint(err), "no AWS credentials") || a.probes.Load() > 2 {
			t.Errorf("without credentials: %v after %d metadata requests", err, a.probes.Load())
		}
	}
}

func TestExpiredCredentialsAreReplaced(t *testing.T) {
	a, ctx := startAccount(t), t.Context()
	a.configure(t, "", "AWS_CONTAINER_CREDENTIALS_FULL_URI="+a.url)
	b, err := s3.Scheme().OpenURL(ctx, "s3://sabot")
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	stat := func() error { _, _, err := b.Stat(ctx, "a"); return err }
	for i, request := range []func() error{
		func() error { return put(t, "s3://sabot") },
		func() error { _, err := b.PutIf(ctx, "b", []byte("b"), objstore.Absent); return err },
		func() error { _, _, err := b.Get(ctx, "b"); return err },
		stat,
		func() error {
			for _, err := range b.List(ctx, "") {
				return err
			}
			return errors.New("the listing is empty")
		},
	} {
		if err := request(); err != nil {
			t.Errorf("request %d: %v", i, err)
		}
		a.key.Add(1)
	}
	a.down.Store(true)
	if err := stat(); !objstore.IsTransient(err) || a.unsigned.Load() > 0 {
		t.Errorf("while no credentials are issued: %v, want a transient error", err)
	}
	a.down.Store(false)
	a.lifetime.Store(int64(50 * time.Millisecond))
	a.issued.Store(0)
	tier.Wait(t, "refreshes without a rejection", func() bool { return stat() == nil && a.issued.Load() >= 3 })
}

// MinIO verifies the signatures of both the call to STS and the write.
func TestAssumeRoleOnMinIO(t *testing.T) {
	tier.Full(t)
	m := miniotest.Start(t)
	m.Bucket("sabot")
	awstest.Configure(t, "[profile job]\n"+assumeRole+"aws_access_key_id="+miniotest.User+
		"\naws_secret_access_key="+miniotest.Password, "AWS_PROFILE=job", "AWS_ENDPOINT_URL="+m.Endpoint)
	if err := put(t, "s3://sabot"); err != nil {
		t.Error(err)
	}
}
