package coord

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// requestsPerCheck is the number of other requests that pay for one request of the verifier.
	requestsPerCheck = 100
	// minVerifyGap and maxVerifyGap bound the time between two verifications. An idle job makes no
	// requests that could pay for one, so it exceeds its budget by a listing per maxVerifyGap.
	minVerifyGap = 10 * time.Second
	maxVerifyGap = time.Hour
	// Invocations remember nothing, so they verify in one minute out of verifyMinutes. The number is
	// prime, so that every schedule meets that minute. It keeps a verification within the budget
	// even of idle invocations, which may make only one request.
	verifyMinutes = 211
)

// verifier checks in the background that the objects of the committed manifest exist, so that damage
// is reported before a restart needs them. It lists the job's objects and reads none.
//
// One listing covers a thousand objects. Reading their checksums would find more damage, but its
// cost would grow with the size of the state, so the verifier does that only if a reader asks for it.
type verifier struct {
	store    *checkpoint.Store
	opt      Options
	manifest func() *pb.Manifest // returns the committed manifest
	changed  chan struct{}       // holds a token when the result has changed
	started  chan struct{}       // closed after any verification that is due at the start

	mu         sync.Mutex
	damage     *pb.Damage
	rejections []*pb.Rejection // of the operators whose state is damaged
	at         time.Time       // of the last verification, or of the start
	requests   int64           // of the process, at that time
	cost       int64           // requests of the last verification
}

func newVerifier(store *checkpoint.Store, opt Options, manifest func() *pb.Manifest) *verifier {
	return &verifier{
		store:    store,
		opt:      opt,
		manifest: manifest,
		changed:  make(chan struct{}, 1),
		started:  make(chan struct{}),
		damage:   manifest().Damage,
		at:       opt.Clock.Now(),
		cost:     1,
	}
}

// run verifies the objects as often as the budget allows, until ctx is done.
func (v *verifier) run(ctx context.Context) {
	age := v.opt.Clock.Now().Sub(time.UnixMicro(v.manifest().StartedUs))
	if v.opt.Invocation && age/time.Minute%verifyMinutes == verifyMinutes-1 {
		v.verify(ctx)
	}
	close(v.started)
	for v.opt.Requests != nil && v.opt.Clock.Sleep(ctx, minVerifyGap) == nil {
		if v.due() {
			v.verify(ctx)
		}
	}
}

func (v *verifier) due() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	paid := v.opt.Requests()-v.requests >= v.cost*requestsPerCheck
	return paid || v.opt.Clock.Now().Sub(v.at) >= maxVerifyGap
}

// drain waits for a verification that was due at the start, but no longer than drainTimeout.
func (v *verifier) drain(ctx context.Context) {
	timeout := v.opt.Clock.NewTimer(drainTimeout)
	defer timeout.Stop()
	select {
	case <-v.started:
	case <-timeout.C:
	case <-ctx.Done():
	}
}

func (v *verifier) verify(ctx context.Context) {
	manifest := v.manifest()
	inventory, err := v.store.List(ctx)
	if err != nil {
		v.opt.Log.Info("could not verify the job's objects", "error", err)
		v.charge(inventory.Requests)
		return
	}
	v.check(ctx, manifest, inventory)
}

// check compares an inventory with a manifest that was committed before it was listed.
func (v *verifier) check(ctx context.Context, manifest *pb.Manifest, inventory *checkpoint.Inventory) {
	bad, err := v.store.FindDamage(ctx, manifest, inventory)
	v.charge(inventory.Requests)
	if err != nil {
		v.opt.Log.Info("could not verify the job's objects", "error", err)
		return
	}
	found := len(bad)
	if bad, err = v.store.RepairDefinition(ctx, manifest, bad); err != nil {
		v.opt.Log.Warn("could not write the job's plan again", "error", err)
	} else if len(bad) < found {
		v.opt.Log.Warn("the job's plan was missing from the bucket or damaged, and has been written again")
	}
	v.report(manifest, bad)
}

// readOnSuspicion verifies the checksums of all state after each token, until ctx is done. Readers
// cause these tokens, so it spends at most a tenth of its time on them.
func (v *verifier) readOnSuspicion(ctx context.Context, suspected <-chan struct{}) {
	for {
		select {
		case <-suspected:
		case <-ctx.Done():
			return
		}
		manifest, began := v.manifest(), v.opt.Clock.Now()
		bad, err := checkpoint.NewVerifier(*v.store, checkpoint.Unlimited).Check(ctx, manifest)
		if err == nil {
			bad, err = v.store.StillNeeded(ctx, bad)
		}
		if err != nil {
			v.opt.Log.Info("could not verify the job's state", "error", err)
		} else if len(bad) > 0 { // An empty result says nothing about the objects of savepoints.
			v.report(manifest, bad)
		}
		if v.opt.Clock.Sleep(ctx, max(minVerifyGap, 9*v.opt.Clock.Now().Sub(began))) != nil {
			return
		}
	}
}

// report makes the bad objects of a manifest the result.
func (v *verifier) report(manifest *pb.Manifest, bad []checkpoint.BadObject) {
	if len(bad) > 0 {
		v.opt.Log.Error("the job's bucket is damaged; restore the objects, or run sabot recover",
			"objects", len(bad), "example", bad[0].String())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.rejections = nil
	for _, operator := range checkpoint.DamagedOperators(manifest, bad) {
		r := checkpoint.NewRejection(operator, pb.Rejection_DAMAGED_STATE, checkpoint.DescribeBad(bad))
		v.rejections = append(v.rejections, r)
	}
	// Known damage is reported again, because its rebuild may have had to wait.
	if damage := checkpoint.SummarizeDamage(bad); !proto.Equal(damage, v.damage) || v.rejections != nil {
		v.damage = damage
		base.Signal(v.changed)
	}
}

// charge records a verification, which delays the next one according to its requests.
func (v *verifier) charge(requests int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.at, v.cost = v.opt.Clock.Now(), max(1, requests)
	if v.opt.Requests != nil {
		v.requests = v.opt.Requests()
	}
}

// result returns the damage that the last verification has found, or nil.
func (v *verifier) result() *pb.Damage {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.damage
}

// damagedOperators returns a rejection for each operator whose state the last verification has
// found damaged.
func (v *verifier) damagedOperators() []*pb.Rejection {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rejections
}
