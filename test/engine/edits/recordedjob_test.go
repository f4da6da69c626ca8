package edits

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// refused is the verdict on an edit that neither a flag nor draining makes possible.
const refused = "refused"

// recordedJob is one job of TestRecordedEdits, with its input, its bucket and its destinations.
type recordedJob struct {
	t        *testing.T
	position string // of the case, for messages
	language string
	dir      string
	jobs     []string // all versions of its text
	options  run.Options
	keyed    keyedTables
	deployed string // the text of the last successful start
}

func newRecordedJob(t *testing.T, position, language string, jobs []string) *recordedJob {
	j := &recordedJob{t: t, position: position, language: language, dir: t.TempDir(), jobs: jobs}
	// On a slow machine, a periodic checkpoint would add an intermediate result to a log.
	j.options = run.Options{Store: mem.New(), Partitions: 2, Lanes: 1, UntilIdle: true, CacheSize: -1,
		Checkpoint: time.Hour}
	return j
}

func (j *recordedJob) check(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatalf("%s: %s: %v", j.position, j.language, err)
	}
}

func (j *recordedJob) glob(pattern string) []string {
	paths, err := filepath.Glob(pattern)
	j.check(err)
	return paths
}

// addInput copies the files of a batch that the job can read. For example, input/t/2.csv becomes
// DIR/t/2.csv.
func (j *recordedJob) addInput(batch int) {
	for _, path := range j.glob(fmt.Sprintf("testdata/recorded/input/*/%d.*", batch)) {
		table := filepath.Base(filepath.Dir(path))
		if !strings.Contains(strings.Join(j.jobs, ""), "DIR/"+table+"/") {
			continue
		}
		content, err := os.ReadFile(path)
		j.check(err)
		folder := filepath.Join(j.dir, table)
		j.check(os.MkdirAll(folder, 0o700))
		j.check(os.WriteFile(filepath.Join(folder, filepath.Base(path)), content, 0o600))
	}
}

func (j *recordedJob) expireFirstInput() {
	for _, path := range j.glob(j.dir + "/*/1.*") {
		j.check(os.Remove(path))
	}
}

func (j *recordedJob) addForeignRows() {
	for _, table := range j.keyed.all() {
		table.addForeignRow()
	}
}

func (j *recordedJob) start(text string, options run.Options) error {
	content := strings.ReplaceAll(text, "DIR", j.dir)
	if j.language == "yaml" {
		content = "job: shop\n" + content
	}
	options.Notice = func(text string) { j.t.Logf("%s: %s: notice: %s", j.position, j.language, text) }
	job := yamljob.Parse("shop."+j.language, []byte(content), nil, j.keyed.connector())
	_, err := run.Run(j.t.Context(), job, options)
	if err == nil {
		j.deployed = text
	}
	return err
}

func (j *recordedJob) mustStart(text string) { j.check(j.start(text, j.options)) }

// accepts reports whether the job has run, or else has been refused.
func (j *recordedJob) accepts(text string, allowStateLoss bool) bool {
	options := j.options
	options.AllowStateLoss = allowStateLoss
	err := j.start(text, options)
	if err != nil && sabot.KindOf(err) == sabot.Invalid {
		j.t.Logf("%s: %s: refusal: %v", j.position, j.language, err)
		return false
	}
	j.check(err)
	return true
}

// drain drains the job that has last started. That fails if the start finds anything left to change.
func (j *recordedJob) drain() {
	options := j.options
	options.Drain = true
	options.UntilIdle = false
	options.Resnapshot = nil
	j.check(j.start(j.deployed, options))
}

// deploy starts an edited job with the mildest remedy that works, and returns the verdict. It tries
// the remedies in turn, so that the verdict depends on no message.
func (j *recordedJob) deploy(text string) string {
	if j.accepts(text, false) {
		return "resumes"
	}
	if j.accepts(text, true) {
		return "needs --allow-state-loss"
	}
	j.drain()
	if j.accepts(text, false) {
		return "must drain"
	}
	if j.accepts(text, true) {
		return "must drain, and needs --allow-state-loss"
	}
	return refused
}
