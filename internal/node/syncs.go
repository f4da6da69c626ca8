package node

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
)

// listenForSyncs returns the addresses at which readers can reach this process once it leads.
// advertise is as in Endpoint. The caller must call stop.
func (h *host) listenForSyncs(advertise []string) (addrs []string, stop func()) {
	stop = func() {}
	if h.hasLocalSockets() {
		if socket, stopSocket, err := h.activity.syncs.ListenLocal(); err != nil {
			h.Log.Info("readers on this machine cannot reach this process without --http", "error", err)
		} else {
			addrs, stop = []string{socket}, stopSocket
		}
	}
	_, port, err := net.SplitHostPort(h.observer.addr)
	if err != nil { // there is no --http
		return addrs, stop
	}
	// Behind NAT, only the advertised hosts are reachable.
	for _, addr := range advertise {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			addrs = append(addrs, net.JoinHostPort(host, port))
		}
	}
	own := control.AdvertisedAddrs(h.observer.addr)
	if len(own) == 0 { // the machine has no network
		own = []string{net.JoinHostPort("localhost", port)}
	}
	return slices.Compact(append(addrs, own...)), stop
}

// syncPause is the shortest pause before each sync that an invocation begins on its own.
const syncPause = 500 * time.Millisecond

// announceSyncs serves the readers of a function until ctx or the term ends. They cannot reach a
// running invocation, and would have to wait for all of its builds and copies. So it keeps syncing
// during these, and announces each result in the bucket.
func (h *host) announceSyncs(ctx context.Context, driver *coord.Driver) {
	monitor := &h.activity.monitor
	if monitor.Schedule.Wake == "" {
		return
	}
	for pause := syncPause; h.Clock.Sleep(ctx, pause) == nil; {
		before, began := driver.Manifest(), h.Clock.Now()
		if before == nil || !servesBesideBuild(before) {
			continue
		}
		reply, err := awaitSync(ctx, driver, coord.SyncRequest{Edit: true})
		if err != nil {
			return
		}
		pause = max(syncPause, h.Clock.Now().Sub(began)) // The build gets at least half of the time.
		if len(reply.Skipped) > 0 {
			continue // A pulse cannot name the sources whose input is missing.
		}
		if err := monitor.AnnounceSync(ctx, health.Log{Store: *h.store}, driver, before.Epoch); err != nil {
			h.Log.Info("could not announce a sync", "error", err)
		}
	}
}

// awaitSync repeats a request until the driver has committed all earlier input.
func awaitSync(ctx context.Context, driver *coord.Driver, request coord.SyncRequest) (reply coord.SyncReply, err error) {
	request.Wait = time.Minute
	for err == nil && !reply.Done {
		request.Ticket = reply.Ticket
		reply, err = driver.Sync(ctx, request)
	}
	return reply, err
}

// servesBesideBuild reports whether a view serves while another result waits for a build or a copy.
func servesBesideBuild(manifest *pb.Manifest) bool {
	serves := func(r *pb.Result) bool {
		return !r.Sink && r.Failure == nil && checkpoint.DescribeWait(manifest, r) == ""
	}
	return checkpoint.HasUnfinishedResults(manifest) && slices.ContainsFunc(manifest.Results, serves)
}
