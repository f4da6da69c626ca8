package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestConsoleCondensesInvocations(t *testing.T) {
	tier.Integration(t)
	var out strings.Builder
	w := &lineWriter{to: &console{to: &out}}
	for i := range 3 {
		fmt.Fprintf(w, "START RequestId: %d\n"+`{"time":"%[1]d","level":"WARN","msg":"ignoring a field",`, i)
		fmt.Fprint(w, `"field":"x"}`+"\n"+`{"Failed":1,"_aws":{}}`+"\n"+`{"errorMessage":"typo\n  ^"}`+"\npanic: oh\n")
	}
	got := regexp.MustCompile(`\d\d:\d\d:\d\d `).ReplaceAllString(out.String(), "")
	if want := "WARN ignoring a field field=x\nthe function failed: typo\n  ^\npanic: oh\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
