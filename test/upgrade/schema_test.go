package upgrade

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	// schemasFolder has a file for each format, with the stored fields at the time that it was raised.
	schemasFolder = "testdata/schemas"
	// changesFile explains each difference between today's fields and those of today's format.
	changesFile = schemasFolder + "/changes.txt"
)

// A version refuses a bucket only if the bucket's format is higher than its own. It reads any other
// bucket with the fields that it knows, and silently drops the rest.
func TestFormatFollowsTheSchema(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	current := slices.Concat(protobufSchema(), goSchema(t))
	path := fmt.Sprintf("%s/%d.txt", schemasFolder, checkpoint.Format)
	if _, err := os.Stat(path); err != nil {
		if *recordWith == "" {
			t.Fatalf("format %d has no schema: run the tests of this package with -record current", checkpoint.Format)
		}
		must(t, os.WriteFile(path, []byte(strings.Join(current, "\n")+"\n"), 0o644))
		seal(t, path)
	}
	recorded, err := os.ReadFile(path)
	must(t, err)
	changes, err := os.ReadFile(changesFile)
	must(t, err)

	unexplained, stale := compareSchemas(strings.Split(strings.TrimSpace(string(recorded)), "\n"), current, string(changes))
	if len(unexplained) > 0 {
		t.Errorf("these stored fields differ from format %d:\n\n%s\n\nToday's code must still read the buckets that have "+
			"the earlier fields. If the previous version would misread a new bucket, raise checkpoint.Format. Otherwise, "+
			"copy these lines to %s, and say there why each version reads the buckets of the other right. If the fields "+
			"are never stored, add their file to notStored in storedfields_test.go.",
			checkpoint.Format, strings.Join(unexplained, "\n"), changesFile)
	}
	if len(stale) > 0 {
		t.Errorf("remove these lines from %s, because they are no difference from format %d:\n%s",
			changesFile, checkpoint.Format, strings.Join(stale, "\n"))
	}
}

// compareSchemas returns the differences between two schemas for which the changes give no reason, and
// the lines of the changes that are not among the differences. A difference is a line of a schema after
// "+ " or "- ". The changes consist of paragraphs, each with differences and their reason.
func compareSchemas(recorded, current []string, changes string) (unexplained, stale []string) {
	differences := map[string]bool{}
	for _, line := range current {
		differences["+ "+line] = true
	}
	for _, line := range recorded {
		if differences["+ "+line] {
			delete(differences, "+ "+line)
		} else {
			differences["- "+line] = true
		}
	}
	isExplained := map[string]bool{}
	for paragraph := range strings.SplitSeq(changes, "\n\n") {
		var listed []string
		hasReason := false
		for line := range strings.SplitSeq(strings.TrimSpace(paragraph), "\n") {
			switch {
			case strings.HasPrefix(line, "+ "), strings.HasPrefix(line, "- "):
				listed = append(listed, line)
			case !strings.HasPrefix(line, "#"):
				hasReason = true
			}
		}
		for _, line := range listed {
			isExplained[line] = hasReason
			if !differences[line] {
				stale = append(stale, line)
			}
		}
	}
	for _, line := range slices.Sorted(maps.Keys(differences)) {
		if !isExplained[line] {
			unexplained = append(unexplained, line)
		}
	}
	return unexplained, stale
}

func TestCompareSchemas(t *testing.T) {
	recorded := []string{"a int", "b int"}
	for _, c := range []struct {
		name, changes               string
		current, unexplained, stale []string
	}{
		{name: "equal", current: recorded},
		{name: "added", current: []string{"a int", "b int", "c int"}, unexplained: []string{"+ c int"}},
		{name: "dropped", current: []string{"a int"}, unexplained: []string{"- b int"}},
		{name: "retyped", current: []string{"a int", "b bool"}, unexplained: []string{"+ b bool", "- b int"}},
		{name: "explained", current: []string{"a int"}, changes: "# A comment.\n\n- b int\nIt was always 0.\n"},
		{name: "no reason", current: []string{"a int"}, changes: "Text.\n\n- b int\n# A comment.\n",
			unexplained: []string{"- b int"}},
		{name: "undone", current: recorded, changes: "- b int\nIt was always 0.\n", stale: []string{"- b int"}},
	} {
		unexplained, stale := compareSchemas(recorded, c.current, c.changes)
		if !cmp.Equal(unexplained, c.unexplained) || !cmp.Equal(stale, c.stale) {
			t.Errorf("%s: got %q and %q, want %q and %q", c.name, unexplained, stale, c.unexplained, c.stale)
		}
	}
}
