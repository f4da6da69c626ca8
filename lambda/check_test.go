package lambda_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/sqljob"
)

const checkEvent = `{"sabot":"check"}`

func script(p struct{ JobFile string }) *sabot.Job {
	return sqljob.Load(p.JobFile, nil, nil, file.Connector(nil), http.Connector(), postgres.Connector())
}

func (f *function) mustPassCheck(t *testing.T) {
	t.Helper()
	if got, _ := f.invoke(checkEvent, time.Hour); !strings.Contains(got.reply, "All checks passed") {
		t.Fatalf("the answer is %+v", got)
	}
}

func TestCheckDoesNotRunTheJob(t *testing.T) {
	tier.Integration(t)
	f := startFunction(t)
	f.mustPassCheck(t)
	f.put(t, "a.jsonl", 0, 2)
	f.mustPassCheck(t)
	if written := append(f.files(t, "state/*"), f.files(t, "out/*")...); len(written) > 0 {
		t.Errorf("the check has written %v", written)
	}

	f.mustInvoke(t, time.Hour)
	bucket, err := bucketurl.OpenExisting(t.Context(), filepath.Join(f.dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	lock, err := objstore.LockerOf(bucket).Lead(t.Context(), checkpoint.NewPaths("clicks").Prefix(), time.Hour, false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Release() }() // The folder is about to be deleted.
	f.mustPassCheck(t)

	f.qualifier = ":wake"
	if got, _ := f.invoke(checkEvent, time.Hour); !strings.Contains(got.reply, "another process") {
		t.Errorf("through the alias, the answer is %+v", got)
	}
}

func TestCheckExplainsFailures(t *testing.T) {
	tier.Integration(t)
	const closed, hint = "127.0.0.1:1", "security group"
	for name, c := range map[string]struct {
		setting string
		want    []string
	}{
		"no input yet": {"A=a", []string{"All checks passed"}},
		"unused port": {
			"JOB=create table t (n int) with (connector = 'http', listen = '192.0.2.1:80'); " +
				"create materialized view v as select count(*) from t",
			[]string{"All checks passed"},
		},
		"secret": {
			`SABOT_SECRETS={"PGURL": "arn:aws:secretsmanager:eu-north-1:123456789012:secret:a"}`,
			[]string{"PGURL in SABOT_SECRETS", hint},
		},
		"job file": {"SABOT_JOB_FILE=s3://jobs/a.sql", []string{"read the job file", hint}},
		"bucket":   {"SABOT_BUCKET=s3://jobs", []string{"bucket s3://jobs", hint}},
		"database": {
			"JOB=set client_views = true; " +
				"create mirror m from (connector = 'postgres', url = 'postgres://a:hunter2@" + closed + "/a', create = true)",
			[]string{`mirror "m"`, closed, hint},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFunction(t, "AWS_LAMBDA_FUNCTION_NAME=script", "SABOT_JOB_FILE=env:JOB",
				"JOB=create materialized view v as select count(*) from '${SABOT_INPUT}'",
				"AWS_ENDPOINT_URL=http://"+closed, "AWS_REGION=eu-north-1", "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b",
				c.setting)
			got, _ := f.invoke(checkEvent, time.Hour)
			text := got.reply + got.failed.Message
			for _, want := range c.want {
				if !strings.Contains(text, want) || strings.Contains(text+f.logged(), "hunter2") {
					t.Errorf("the answer is %+v, want %q and no password", got, want)
				}
			}
		})
	}
}
