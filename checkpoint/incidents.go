package checkpoint

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

const (
	// incidentsPerKind bounds a list by kind, so that frequent late rows cannot evict a crash.
	incidentsPerKind = 10
	// incidentGap is the quiet time after which a repetition counts as a new incident.
	incidentGap = time.Hour
	// Limits of an incident's text, in characters. Every commit rewrites the manifest's incidents,
	// whereas failures have their own object.
	maxIncidentText, maxFailureText = 300, 8000
)

// NewIncident returns a single occurrence at the given time. It redacts and shortens text.
func NewIncident(kind pb.Incident_Kind, subject, text string, at time.Time) *pb.Incident {
	limit := maxIncidentText
	if kind == pb.Incident_FAILURE {
		limit = maxFailureText
	}
	// The end of an error names its cause and remedy, so cut the middle. The conversion also repairs
	// invalid UTF-8, which protobuf refuses to encode.
	runes := []rune(secret.Redact(text))
	if len(runes) > limit {
		runes = slices.Replace(runes, limit/2, len(runes)-limit/2, '…')
	}
	us := at.UnixMicro()
	return &pb.Incident{Kind: kind, Subject: subject, Text: string(runes), Count: 1, FirstUs: us, LastUs: us}
}

// variable matches the words that differ between repetitions of an error, such as request ids.
var variable = regexp.MustCompile(`\S*\d\S*`)

// Repeats reports whether next continues an earlier incident.
func Repeats(next, earlier *pb.Incident) bool {
	if next.Kind != earlier.Kind || next.Subject != earlier.Subject ||
		next.FirstUs-earlier.LastUs > incidentGap.Microseconds() {
		return false
	}
	return next.Kind != pb.Incident_FAILURE ||
		variable.ReplaceAllString(next.Text, "") == variable.ReplaceAllString(earlier.Text, "")
}

// AddIncident appends next to a list, merging it with any incident that it repeats. It modifies
// both arguments.
func AddIncident(list []*pb.Incident, next *pb.Incident) []*pb.Incident {
	var sameKind []int
	for i, x := range list {
		if Repeats(next, x) {
			next.FirstUs, next.Count, next.Text = x.FirstUs, next.Count+x.Count, cmp.Or(next.Text, x.Text)
			return append(slices.Delete(list, i, i+1), next)
		}
		if x.Kind == next.Kind {
			sameKind = append(sameKind, i)
		}
	}
	if len(sameKind) >= incidentsPerKind {
		list = slices.Delete(list, sameKind[0], sameKind[0]+1)
	}
	return append(list, next)
}

// InputIncidents returns the dead letters, late rows and set-aside splits that next adds to before.
func InputIncidents(next, before *pb.Manifest, now time.Time) (found []*pb.Incident) {
	add := func(kind pb.Incident_Kind, node, text string, count int64) {
		if count > 0 {
			x := NewIncident(kind, LabelOf(next, node), text, now)
			x.Count = count
			found = append(found, x)
		}
	}
	for _, o := range next.Operators {
		if o.Dead == 0 && o.Late == 0 { // which saves looking the operator up
			continue
		}
		was := OperatorOf(before, o.Name)
		add(pb.Incident_DEAD_LETTERS, o.Name, "", o.Dead-was.GetDead()-(o.LateLetters-was.GetLateLetters()))
		add(pb.Incident_LATE_ROWS, o.Name, "", o.Late-was.GetLate())
	}
	known := map[[2]string]bool{}
	for src, s := range Splits(before) {
		if isSetAside(s) {
			known[[2]string{src.Name, s.Id}] = true
		}
	}
	for src, s := range Splits(next) {
		if isSetAside(s) && !known[[2]string{src.Name, s.Id}] {
			text := s.Problem
			if !strings.Contains(text, s.Id) {
				text = fmt.Sprintf("%s: %s", s.Id, text)
			}
			add(pb.Incident_SET_ASIDE, src.Name, text, 1)
		}
	}
	return found
}

// isSetAside excludes a file that was only renamed or rewritten, which needs no intervention.
func isSetAside(s *pb.Split) bool { return s.Problem != "" && !s.Interrupted }

// FilesSetAside returns the number of splits that are currently skipped as unreadable.
func FilesSetAside(manifest *pb.Manifest) (n int) {
	for _, s := range Splits(manifest) {
		if isSetAside(s) {
			n++
		}
	}
	return n
}

// LabelOf returns the name of the user's table, view, sink or operator to which a plan node belongs.
func LabelOf(manifest *pb.Manifest, node string) string {
	return cmp.Or(find(manifest.Described, func(d *pb.Described) bool { return d.Name == node }).GetOwner(), node)
}

// labelsOf lists the labels of some nodes for a message. Twins share one.
func labelsOf(manifest *pb.Manifest, nodes []string) string {
	labels := make([]string, len(nodes))
	for i, node := range nodes {
		labels[i] = LabelOf(manifest, node)
	}
	return strings.Join(union(labels, nil), ", ")
}
