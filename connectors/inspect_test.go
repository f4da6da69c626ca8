package connectors_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

func TestJudge(t *testing.T) {
	at := func(last uint64) connectors.Identity { return connectors.Identity{LastOutput: &last} }
	const unused = connectors.WantEmpty | connectors.WantOtherWriter
	for _, c := range []struct {
		want    connectors.Facts
		found   connectors.Inspection
		verdict string
	}{
		{0, connectors.Inspection{HasOtherWriter: true, ForeignRows: 2}, "<nil>"},
		{connectors.WantIdentity, connectors.Inspection{Identity: at(7)}, "<nil>"},
		{connectors.WantIdentity, connectors.Inspection{Identity: at(6)}, "restored"},
		{unused, connectors.Inspection{Empty: true}, "<nil>"},
		{unused, connectors.Inspection{HasOtherWriter: true}, "has rows"},
		{unused, connectors.Inspection{Empty: true, HasOtherWriter: true}, "another run"},
		{connectors.WantForeignRows, connectors.Inspection{OnlyOwnRows: true}, "<nil>"},
		{connectors.WantForeignRows, connectors.Inspection{ForeignRows: 2}, "2 rows"},
		{connectors.WantForeignRows, connectors.Inspection{}, "may have rows"},
	} {
		err := connectors.InspectRequest{Want: c.want, Identity: at(7)}.Judge(c.found)
		if !strings.Contains(fmt.Sprint(err), c.verdict) {
			t.Errorf("with the questions %04b, the verdict on %+v is %v, want %s", c.want, c.found, err, c.verdict)
		}
	}
}
