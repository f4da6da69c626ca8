package upgrade

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/objstore/file"
)

// shop is a folder with the job shop, and its bucket in the folder bucket. Its program is the sabot
// command of some version.
type shop struct {
	programtest.Folder
	goJob   string // the program of a job in Go; empty: the job is shop.sql
	goFlags []string
}

func newShop(t *testing.T, sabot string) shop {
	env := []string{"SABOT_BUCKET=bucket", "SABOT_LANES=2"}
	return shop{Folder: programtest.Folder{T: t, Dir: t.TempDir(), Program: sabot, Env: env}}
}

// advance delivers the input of a step, and lets the job read it.
func (s shop) advance(step int, flags ...string) {
	s.T.Helper()
	s.deliver(step)
	if s.goJob == "" {
		s.runScript(flags...)
		return
	}
	if step < 2 { // The last step ends the input, because some operators emit only then.
		flags = append(flags, "--poll=1s", "--until-idle")
	}
	job := s.Folder
	job.Program = s.goJob
	job.Run(append(flags, s.goFlags...)...)
}

// runScript runs shop.sql until it is idle.
func (s shop) runScript(flags ...string) {
	s.T.Helper()
	s.Run(append([]string{"run", "shop.sql", "--until-idle"}, flags...)...)
}

// query returns the rows of a query as CSV, without the header.
func (s shop) query(text string) string {
	s.T.Helper()
	_, rows, _ := strings.Cut(s.Run("sql", "--csv", "-c", text), "\n")
	return rows
}

// expect fails the test unless a query has these rows.
func (s shop) expect(query, want string) {
	s.T.Helper()
	s.expectText(query, s.query(query), want)
}

func (s shop) expectText(what, got, want string) {
	s.T.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// expectTotals fails the test unless a relation has the totals of the stores after a step.
func (s shop) expectTotals(relation string, step int) {
	s.T.Helper()
	s.expect("select store, cents from "+relation+" order by store", totalsAfter(step))
}

func (s shop) manifest() *pb.Manifest {
	s.T.Helper()
	return manifestIn(s.T, filepath.Join(s.Dir, "bucket"))
}

func manifestIn(t testing.TB, folder string) *pb.Manifest {
	t.Helper()
	bucket, err := file.Open(folder, file.Options{})
	must(t, err)
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("shop")}.Read(t.Context())
	must(t, err)
	return manifest
}

// copyFiles copies the files of a folder, without its subfolders.
func (s shop) copyFiles(folder string) {
	s.T.Helper()
	entries, err := os.ReadDir(folder)
	must(s.T, err)
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			text, err := fs.ReadFile(os.DirFS(folder), entry.Name())
			must(s.T, err)
			s.Write(entry.Name(), string(text))
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
