package terraform

import (
	"path/filepath"
	"testing"

	"github.com/sabot-stream/sabot/internal/cli/scaffold"
	"github.com/sabot-stream/sabot/internal/cli/survey"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// The configurations that sabot init writes are valid, and the one for SQL deploys a working job.
func TestNewProjects(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorkspace(t).withFunctions(programtest.Path(t, "cmd/sabot"))
	origin := scaffold.Origin{Checkout: ".."}
	for _, language := range []scaffold.Language{scaffold.SQL, scaffold.Go} {
		if _, err := scaffold.Write(filepath.Join(w.dir, string(language)), language, origin); err != nil {
			t.Fatal(err)
		}
	}
	database := &survey.Survey{Server: survey.Server{Connector: "mysql", Variable: "MYSQL_URL"}}
	for project, onLambda := range map[string]bool{"function": true, "container": false} {
		options := scaffold.MirrorOptions{HasLake: true, OnLambda: onLambda}
		if _, err := scaffold.WriteMirror(filepath.Join(w.dir, project), origin, database, options); err != nil {
			t.Fatal(err)
		}
	}
	for _, project := range []string{"sql", "go", "function", "container"} {
		folder := project + "/terraform"
		w.write(folder+"/function.zip", "a package")
		w.must(folder, "fmt", "-check", "-diff")
		w.must(folder, "get")
		w.must(folder, "validate")
	}

	bucket := bucketOf(t, w.deploy("sql/terraform", "-var", "alarm_email="))
	f := w.aws.startFunction("sabot-sql", programtest.Path(t, "cmd/sabot"))
	f.invoke("{}", 0)
	w.aws.s3("PUT", bucket+"/input/orders.jsonl", read(t, filepath.Join(w.dir, "sql/input/orders.jsonl")))
	f.invoke("{}", 6)
	if files := w.aws.list(bucket, "output/", ".parquet"); len(files) == 0 {
		t.Error("the function published nothing")
	}
}
