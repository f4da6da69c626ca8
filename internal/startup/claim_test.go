package startup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
)

// TestClaims lists who may publish to a destination. Runs are r0, r1 and so on; the claimant is run
// r2 of job "j" with its state in bucket "b".
func TestClaims(t *testing.T) {
	owner := func(job, run, state string) connectors.Owner {
		return connectors.Owner{Job: job, Run: run, State: state}
	}
	r0, r1, me := owner("j", "r0", "b"), owner("j", "r1", "b"), owner("j", "r2", "b")
	moved, unrecorded, other := owner("j", "r1", "elsewhere"), owner("j", "r1", ""), owner("k", "r9", "b")
	cases := map[string]struct {
		claim   claimant
		owners  []connectors.Owner
		held    []connectors.Owner // owners of published outputs
		want    []connectors.Owner // recorded
		removed []string           // runs
		refused []string           // runs
	}{
		"an empty folder": {claim: claimant{isNew: true}, want: []connectors.Owner{me}},
		"a resumed run": {
			owners: []connectors.Owner{me, other},
			held:   []connectors.Owner{me, other},
			want:   []connectors.Owner{other, me},
		},
		"state lost": {
			claim:   claimant{isNew: true},
			owners:  []connectors.Owner{r1},
			held:    []connectors.Owner{r1},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
		"state lost, --fresh": {
			claim:   claimant{isNew: true, startsOver: true},
			owners:  []connectors.Owner{r1},
			held:    []connectors.Owner{r1},
			want:    []connectors.Owner{me},
			removed: []string{"r1"},
		},
		"state lost, adopt": {
			claim:  claimant{isNew: true, existing: AdoptExisting},
			owners: []connectors.Owner{r1},
			held:   []connectors.Owner{r1},
			want:   []connectors.Owner{r1, me},
		},
		"crashed before its first commit": {
			claim:  claimant{isNew: true},
			owners: []connectors.Owner{r1},
			want:   []connectors.Owner{me},
		},
		"--fresh keeps the earlier run until the new one is committed": {
			claim:  claimant{isNew: true, startsOver: true, earlier: []string{"r1"}},
			owners: []connectors.Owner{r1},
			held:   []connectors.Owner{r1},
			want:   []connectors.Owner{r1, me},
		},
		"--fresh removes adopted outputs": {
			claim:   claimant{isNew: true, startsOver: true, earlier: []string{"r1"}},
			owners:  []connectors.Owner{r0, r1, other},
			held:    []connectors.Owner{r0, r1, other},
			want:    []connectors.Owner{r1, other, me},
			removed: []string{"r0"},
		},
		"another bucket": {
			claim:   claimant{isNew: true},
			owners:  []connectors.Owner{moved},
			held:    []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
		"another bucket, nothing published yet": {
			claim:   claimant{isNew: true},
			owners:  []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
		"another bucket, --fresh alone": {
			claim:   claimant{isNew: true, startsOver: true},
			owners:  []connectors.Owner{moved},
			held:    []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
		"another bucket, replace": {
			claim:   claimant{isNew: true, existing: ReplaceExisting},
			owners:  []connectors.Owner{moved},
			held:    []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			removed: []string{"r1"},
		},
		"a folder without a record, --fresh": {
			claim:   claimant{isNew: true, startsOver: true},
			owners:  []connectors.Owner{unrecorded},
			held:    []connectors.Owner{unrecorded},
			want:    []connectors.Owner{me},
			removed: []string{"r1"},
		},
		"another job": {
			claim:   claimant{isNew: true},
			owners:  []connectors.Owner{other},
			held:    []connectors.Owner{other},
			want:    []connectors.Owner{me},
			refused: []string{"r9"},
		},
		"another job, --fresh": {
			claim:   claimant{isNew: true, startsOver: true},
			owners:  []connectors.Owner{other},
			held:    []connectors.Owner{other},
			want:    []connectors.Owner{me},
			refused: []string{"r9"},
		},
		"replaced while it was stopped": {
			owners:  []connectors.Owner{moved},
			held:    []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
		"replaced while it was stopped, replace": {
			claim:   claimant{existing: ReplaceExisting},
			owners:  []connectors.Owner{moved},
			held:    []connectors.Owner{moved},
			want:    []connectors.Owner{me},
			refused: []string{"r1"},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			c.claim.self = me
			var held []connectors.Published
			for _, o := range c.held {
				held = append(held, connectors.Published{Owner: o, Sink: "out", Names: []string{o.Run}, Bytes: 1})
			}
			v := c.claim.decide(c.owners, held)
			var removed, refused []string
			for _, p := range v.remove {
				removed = append(removed, p.Owner.Run)
			}
			for _, r := range v.refused {
				refused = append(refused, r.Run)
			}
			if diff := cmp.Diff(c.want, v.owners); diff != "" && len(refused) == 0 {
				t.Errorf("recorded owners (-want +got):\n%s", diff)
			}
			if !slices.Equal(removed, c.removed) || !slices.Equal(refused, c.refused) {
				t.Errorf("removed runs %v, refused because of runs %v; want %v and %v", removed, refused, c.removed,
					c.refused)
			}
		})
	}
}

// awaySink is a sink with an unreachable destination.
type awaySink struct{ connectors.OwnedSink }

func (awaySink) Place() string { return "away" }

func (awaySink) Owners(context.Context) ([]connectors.Owner, string, error) {
	return nil, "", errors.New("no route to host")
}

// While the destination of a sink is unreachable, a new coordinator can continue a run, but a new
// run cannot start.
func TestClaimWithoutAnAnswer(t *testing.T) {
	p := &plan.Plan{Job: "j", Nodes: []*plan.Node{{Name: "out", Kind: plan.KindSink, Impl: awaySink{}}}}
	env := &Env{Clock: clock.Real(), Log: slog.New(slog.DiscardHandler)}
	manifest := &pb.Manifest{Job: "j", Run: "r1"}
	confirmed := func(context.Context) error { return nil }
	if err := claim(t.Context(), env, Intent{}, p, manifest, manifest, nil, confirmed); err != nil {
		t.Errorf("a continued run: %v", err)
	}
	err := claim(t.Context(), env, Intent{}, p, nil, manifest, nil, confirmed)
	if err == nil || !strings.Contains(err.Error(), "no route to host") {
		t.Errorf("a new run: error %v, want the destination's error", err)
	}
}

func (awaySink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }
