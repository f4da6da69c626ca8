package runtest

import (
	"bytes"
	"context"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/objstore"
)

// CheckBindings fails the test unless a job that has run compiles to the same plan with and without
// each stored plan.Binding.
func CheckBindings(t testing.TB, job *sabot.Job, bucket objstore.Bucket) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	outline, err := job.Plan()
	check(err)
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(outline.Job), Clock: clock.Real()}
	manifest, _, err := store.Read(t.Context())
	check(err)
	stored, err := checkpoint.PlanOf(manifest)
	check(err)
	outline.Program, outline.Script = stored.Program, stored.Script

	compile := func(earlier *plan.Plan) []byte {
		p, err := planner.Compile(outline, planner.Start{Earlier: earlier, Describe: describeSource})
		check(err)
		encoded, err := p.Encode()
		check(err)
		return encoded
	}
	bare := *stored
	bare.Queries = nil
	for _, q := range stored.Queries {
		q = new(*q)
		q.Binding = nil
		bare.Queries = append(bare.Queries, q)
	}
	if with, without := compile(stored), compile(&bare); !bytes.Equal(with, without) {
		t.Fatalf("with its stored bindings, the job has the plan\n%s\nand without them\n%s", with, without)
	}
}

func describeSource(n *plan.Node) (*arrow.Schema, error) {
	req := connectors.DescribeRequest{ColumnsOnly: true}
	schema, _, err := n.Impl.(connectors.Source).Describe(context.Background(), req)
	return schema, err
}
