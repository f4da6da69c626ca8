package jobfile_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/jobfile"
)

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(job:.*?)```")

// The complete jobs on the reference page are valid.
func TestJobsInDocs(t *testing.T) {
	text, err := os.ReadFile("../docs/reference/jobfile.md")
	jobs := yamlBlock.FindAllSubmatch(text, -1)
	if len(jobs) == 0 {
		t.Fatalf("found no jobs: %v", err)
	}
	for _, job := range jobs {
		if _, err := jobfile.Parse("job.yaml", job[1], nil, all.Connectors()...).Plan(); err != nil {
			t.Errorf("%v\n%s", err, job[1])
		}
	}
}
