package recovery

import (
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

func TestCheckPredictsTheStart(t *testing.T) {
	w := rejectingWorkspace(t, 3)
	w.Expect("check", 2, "3 of the next 3 records are bad")
	w.AcceptNA()
	w.Expect("check", 0)
	w.WantEntries(1)
	w.Expect("run --until-idle", 0)
	w.Expect("check", 0, "Resuming")
	w.Expect("check --as other", 2, `FAIL start sink "out"`)
	w.Edit("DIR/in", "DIR/in/*.csv")
	w.Expect("check", 2, "--allow-state-loss")
}

func TestCheckOfS3(t *testing.T) {
	server := miniotest.Start(t)
	for _, variable := range miniotest.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	url := server.Bucket("present")
	if err := bucketurl.CheckAccess(t.Context(), url, "j/"); err != nil {
		t.Error(err)
	}
	if left, _ := os.ReadDir(server.Disk("present")); len(left) > 0 {
		t.Errorf("the check has left %v", left)
	}
	if bucketurl.CheckAccess(t.Context(), strings.Replace(url, "present", "absent", 1), "j/") == nil {
		t.Error("a missing bucket passes the check")
	}
}

func TestCheckOfWrongSQLReportsOneProblem(t *testing.T) {
	w := runtest.NewWorkspace(t, "", map[string]string{"a.csv": "n\n1\n"})
	w.Text = "create materialized view v as select typo from 'DIR/a.csv'"
	w.Expect("check", 2, "typo", "Found 1 problem")
}
