package kinesis

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

func TestConsumerIsAResource(t *testing.T) {
	f := newFakeStream(t)
	r := f.source().Resources(connectors.Env{Job: "j", Instance: "0000abcd"})[0]
	if r.Name != "sabot-j-0000abcd" || r.Named || r.Borrowed {
		t.Fatalf("got %+v, want a consumer of this instance", r)
	}
	f.consumers[r.Name] = 1
	for _, want := range []bool{true, false} {
		if taken, err := r.Admin.IsTaken(t.Context(), r); taken != want || err != nil {
			t.Errorf("IsTaken returns %t, %v, want %t", taken, err, want)
		}
		if err := r.Admin.Remove(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReconnectDistrustsTheBucket(t *testing.T) {
	for access, want := range map[string]bool{"region eu-west-1": true, "region evil.example/": false, "": false} {
		if admin, _ := Reconnect(connectors.Resource{System: "kinesis s", Access: access}); (admin != nil) != want {
			t.Errorf("with the access %q, Reconnect returns %v", access, admin)
		}
	}
}
