package cloudwatch

import (
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestWrite(t *testing.T) {
	var out strings.Builder
	if err := Write(&out, "flights", time.UnixMilli(1234), nil, Metric{"LagSeconds", "Seconds", 1.5}); err != nil {
		t.Fatal(err)
	}
	want := `{"Job":"flights","LagSeconds":1.5,"_aws":{"CloudWatchMetrics":[{"Dimensions":[["Job"]],` +
		`"Metrics":[{"Name":"LagSeconds","Unit":"Seconds"}],"Namespace":"Sabot"}],"Timestamp":1234}}` + "\n"
	if out.String() != want {
		t.Errorf("got  %s\nwant %s", out.String(), want)
	}
}

// The largest log need not be the one that is closest to its limit.
func TestRetainedOf(t *testing.T) {
	got := RetainedOf([]*pb.RetainedLog{{Bytes: 900}, {Bytes: 30, Limit: 40}, {Bytes: 100, Limit: 1000}})
	if want := (Retained{Bytes: 900, Percent: 75}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
