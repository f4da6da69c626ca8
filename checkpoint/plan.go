package checkpoint

import (
	"encoding/json"
	"fmt"
	"runtime"
	"sync"
	"weak"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/workcount"
	"github.com/sabot-stream/sabot/internal/plan"
)

// PlanOf returns the plan of a manifest, without connectors and functions. All manifests with the
// same plan share the result, so the caller must not modify any part of it. If the plan is missing
// or damaged, the error is of kind Corrupt.
func PlanOf(manifest *pb.Manifest) (*plan.Plan, error) {
	encoded := manifest.GetPlan()
	if len(encoded) == 0 {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("the checkpoint of job %s has no plan", manifest.GetJob()))
	}
	p := plans.intern(encoded)
	p.once.Do(func() {
		workcount.DecodedPlans.Add(1)
		p.err = json.Unmarshal(encoded, &p.decoded)
	})
	if p.err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", manifest.Job, p.err))
	}
	return &p.decoded, nil
}

// EncodePlan is like Plan.Encode, and spares PlanOf the decoding of the result.
func EncodePlan(p *plan.Plan) ([]byte, error) {
	encoded, err := p.Encode()
	if err != nil {
		return nil, err
	}
	interned := plans.intern(encoded)
	interned.once.Do(func() { interned.decoded = p.Stored() })
	return encoded, nil
}

// plans is global for the same reason as the table of package unique: it maps content to an
// immutable value. The leader, the worker and the readers of a process each have their own copies of
// a manifest, and a protobuf message has no place for a decoded field.
var plans = planTable{byBuffer: map[planBuffer]*internedPlan{}, byDigest: map[xxh3.Uint128]*internedPlan{}}

// planTable interns plans. An entry lives as long as any of the buffers for which it was returned.
type planTable struct {
	mu       sync.Mutex
	byBuffer map[planBuffer]*internedPlan // saves hashing megabytes at each call
	byDigest map[xxh3.Uint128]*internedPlan
}

// planBuffer identifies the memory of an encoded plan, without keeping it alive.
type planBuffer struct {
	start  weak.Pointer[byte]
	length int
}

type internedPlan struct {
	digest  xxh3.Uint128
	buffers int // guarded by planTable.mu

	once    sync.Once
	decoded plan.Plan
	err     error
}

func (t *planTable) intern(encoded []byte) *internedPlan {
	buffer := planBuffer{weak.Make(&encoded[0]), len(encoded)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byBuffer[buffer]; p != nil {
		return p
	}
	digest := xxh3.Hash128(encoded)
	p := t.byDigest[digest]
	if p == nil {
		p = &internedPlan{digest: digest}
		t.byDigest[digest] = p
	}
	p.buffers++
	t.byBuffer[buffer] = p
	runtime.AddCleanup(&encoded[0], t.release, buffer)
	return p
}

func (t *planTable) release(buffer planBuffer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byBuffer[buffer]
	delete(t.byBuffer, buffer)
	if p.buffers--; p.buffers == 0 {
		delete(t.byDigest, p.digest)
	}
}
