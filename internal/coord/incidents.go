package coord

import (
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// RecoveryTime is how long a job must run after a failure to count as recovered.
const RecoveryTime = time.Minute

// warnInterval is the minimum time between warnings about one operator's dropped rows.
const warnInterval = time.Minute

// incidents holds a machine's state for the incidents in the manifest.
type incidents struct {
	began   time.Time      // of this term
	pending []*pb.Incident // for the next commit
	warned  map[[2]string]time.Time
}

// noteIncident queues an incident. It does not cause a commit.
func (m *Machine) noteIncident(kind pb.Incident_Kind, subject, text string, now time.Time) {
	x := checkpoint.NewIncident(kind, subject, text, now)
	isSame := func(earlier *pb.Incident) bool { return checkpoint.Repeats(x, earlier) }
	if kind == pb.Incident_NEW_COPY && slices.ContainsFunc(m.incidents.pending, isSame) {
		return // Several sources may read the table, and each of them reports the copy.
	}
	m.incidents.pending = checkpoint.AddIncident(m.incidents.pending, x)
}

// recordIncidents updates the incidents of a manifest that is about to be committed.
func (m *Machine) recordIncidents(body *pb.Manifest, now time.Time) {
	found := checkpoint.InputIncidents(body, m.manifest, now)
	for _, x := range found {
		key := [2]string{strings.ToLower(x.Kind.String()), x.Subject}
		if now.Sub(m.incidents.warned[key]) >= warnInterval {
			m.incidents.warned[key] = now
			m.log(true, "some input is missing from the results", "operator", x.Subject, key[0], x.Count)
		}
	}
	for _, x := range append(found, m.incidents.pending...) {
		body.Incidents = checkpoint.AddIncident(body.Incidents, x)
	}
	m.incidents.pending = nil
	if now.Sub(m.incidents.began) >= RecoveryTime {
		body.FailingSinceUs = 0
	}
}
