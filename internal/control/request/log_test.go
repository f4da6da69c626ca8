package request

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestSubmitStoresARequestOnceDespiteFailedWrites(t *testing.T) {
	often := func(err error) []fault.Fault {
		return slices.Repeat([]fault.Fault{{Before: err}}, 2*maxTransientAttempts)
	}
	for _, c := range []struct {
		name   string
		writes []fault.Fault
		stored int
		err    error
	}{
		{"lost write", []fault.Fault{{Before: objstore.ErrAmbiguous}}, 1, nil},
		{"lost response", []fault.Fault{{After: objstore.ErrAmbiguous}}, 1, nil},
		{"after lost races", append(often(objstore.ErrPrecondition), fault.Fault{Before: objstore.ErrConflict}), 1, nil},
		{"outage", often(objstore.ErrAmbiguous), 0, objstore.ErrAmbiguous},
	} {
		synctest.Test(t, func(t *testing.T) {
			bucket := fault.Wrap(mem.New(), func(call fault.Call) (next fault.Fault) {
				if call.Op.Writes() && len(c.writes) > 0 {
					next, c.writes = c.writes[0], c.writes[1:]
				}
				return next
			})
			store := &checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("shop"), Clock: clock.Real()}
			newest := func(context.Context) (*pb.Manifest, error) { return &pb.Manifest{}, nil }
			if _, err := Clients.Submit(t.Context(), store, newest, Request{}); !errors.Is(err, c.err) {
				t.Errorf("%s: got %v, want %v", c.name, err, c.err)
			}
			if all, err := Clients.Read(t.Context(), store); err != nil || len(all) != c.stored {
				t.Errorf("%s: the log has %d requests (%v), want %d", c.name, len(all), err, c.stored)
			}
		})
	}
}
