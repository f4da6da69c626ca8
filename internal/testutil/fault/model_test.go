package fault_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/s3test"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/objstore/storetest"
)

func TestABucketBehindANetworkConforms(t *testing.T) {
	storetest.Run(t, func(*testing.T) objstore.Bucket { return fault.NewNetwork(fault.Model{}).Bucket(mem.New()) })
}

func TestConcurrentRequestsTakeOneTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := fault.NewNetwork(fault.Fixed(time.Second))
		b := network.Bucket(mem.New())
		if err := b.Put(t.Context(), "k", []byte("abc")); err != nil {
			t.Fatal(err)
		}
		var reads sync.WaitGroup
		for range 10 {
			reads.Go(func() {
				if _, _, err := b.Get(t.Context(), "k"); err != nil {
					t.Error(err)
				}
			})
		}
		reads.Wait()
		if s := network.Stats(); s.Trips != 2 || s.Reads() != 10 || s.Read != 30 || s.Written != 3 {
			t.Errorf("got %+v, want 2 trips, 10 reads, 30 bytes read and 3 written", s)
		}
	})
}

func TestTheModelOfS3HasItsMedian(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		model := fault.Model{Read: fault.S3().Read}
		network := fault.NewNetwork(model)
		b, slower := network.Bucket(mem.New()), 0
		for range 1000 {
			began := time.Now()
			if _, _, err := b.Stat(t.Context(), "k"); !errors.Is(err, objstore.ErrNotFound) {
				t.Fatal(err)
			}
			if time.Since(began) > model.Read.Median {
				slower++
			}
		}
		if slower < 450 || slower > 550 {
			t.Errorf("%d of 1000 reads were slower than the median", slower)
		}
	})
}

func TestAServerCountsRequestsAndStalls(t *testing.T) {
	server := s3test.Start(t, fault.Model{})
	b, err := bucketurl.Open(t.Context(), server.URL(""))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if err := b.Put(t.Context(), "k", []byte(strings.Repeat("x", 100))); err != nil {
		t.Fatal(err)
	}
	if s := server.Stats(); s.Requests[fault.Put] != 1 || s.Written != 100 || s.Connections != 1 {
		t.Errorf("got %+v, want one Put of 100 bytes on one connection", s)
	}

	server.Cause(fault.Accident{Op: fault.Get, Key: "/k", Count: 1, Mishap: fault.Stalled})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, server.Endpoint+"/"+s3test.Bucket+"/k", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.ReadFull(response.Body, make([]byte, 50)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if rest, err := io.ReadAll(response.Body); len(rest) > 0 || err == nil {
		t.Errorf("the second half has %d bytes and the error %v, want only an error", len(rest), err)
	}
}
