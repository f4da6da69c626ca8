package coord

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestIncidentsOfWorkersAreCommitted(t *testing.T) {
	c := newClusterRig(t, "a")
	for range 2 {
		c.send("a", &pb.Incident{Kind: pb.Incident_NEW_COPY, Subject: "orders", Text: "the slot is lost"})
		c.send("a", &pb.Incident{Kind: pb.Incident_RESTART, Text: "connection reset"})
	}
	c.send("a", &pb.Register{Generation: c.generation("a")})
	var got []string
	for _, x := range c.m.manifest.Incidents {
		got = append(got, fmt.Sprintf("%d %s %q: %s", x.Count, x.Kind, x.Subject, x.Text))
	}
	want := []string{`1 NEW_COPY "orders": the slot is lost`, `2 RESTART "": connection reset`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
