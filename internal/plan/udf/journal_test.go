package udf

import (
	"context"
	"fmt"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// sequence never gives the same answer twice.
type sequence struct {
	Caller
	last int
}

func (s *sequence) Call(_ context.Context, arguments []string) (answers []Answer, _ error) {
	for range arguments {
		s.last++
		answers = append(answers, Answer{Value: fmt.Sprint(s.last)})
	}
	return answers, nil
}

func TestJournalGivesEachAnswerToOneRow(t *testing.T) {
	j := &Journal{Load: func(context.Context, string, uint64) ([]Entry, error) { return nil, nil }}
	calls := &sequence{}
	for _, step := range []struct {
		resume               bool
		after                uint64
		function, rows, want string
	}{
		{true, 0, "f", "aa", "12"},
		{false, 1, "f", "ab", "34"},
		{true, 1, "g", "a", "5"},      // another function shares no answer
		{false, 1, "f", "baa", "436"}, // 1 and 2 are committed
		{true, 1, "f", "aaa", "367"},
		{true, 2, "f", "a", "8"},
	} {
		if step.resume {
			if err := j.Resume(t.Context(), "run", step.after); err != nil {
				t.Fatal(err)
			}
		}
		f := External{ID: step.function, Caller: calls}
		answers, err := f.Answers(WithJournal(t.Context(), j, step.after), strings.Split(step.rows, ""))
		got := ""
		for _, a := range answers {
			got += a.Value
		}
		if err != nil || got != step.want {
			t.Fatalf("%+v: got %s, %v", step, got, err)
		}
	}
}
