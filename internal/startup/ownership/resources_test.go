package ownership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// Each letter is the server of a slot with the same name. A question mark follows one that is
// unused.
func TestCompareAddresses(t *testing.T) {
	at := func(server string) Need {
		return Need{Resource: connectors.Resource{Kind: "slot", Name: "s", Server: server, Access: server}}
	}
	for _, c := range []struct{ recorded, needed, want string }{
		{"a", "a", ""},
		{"a", "b", "a>b"},
		{"a", "a b", "+b"},
		{"a b", "a", "-b"},
		{"a b", "c a", "b>c"},
		{"b a?", "b", "-a"},
		{"b a?", "a", "b>a"},
		{"a? b", "c", "b>c -a"},
		{"a?", "a", ""},
		{"a?", "b", "-a"},
	} {
		var recorded []*pb.Resource
		for _, word := range strings.Fields(c.recorded) {
			server, isUnused := strings.CutSuffix(word, "?")
			r := at(server).Record()
			r.Unused = isUnused
			recorded = append(recorded, r)
		}
		var needs []Need
		for _, server := range strings.Fields(c.needed) {
			needs = append(needs, at(server))
		}
		changes := Compare(recorded, needs)
		var got []string
		for _, n := range changes.Added {
			got = append(got, "+"+n.Server)
		}
		for _, m := range changes.Moved {
			got = append(got, fmt.Sprint(m.From.Access, ">", m.To.Server))
		}
		for _, r := range changes.Unused {
			got = append(got, "-"+r.Access)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("from %q to %q, got the changes %q, want %q", c.recorded, c.needed, got, c.want)
		}
	}
}
