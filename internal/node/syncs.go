package node

import (
	"net"
	"slices"

	"github.com/sabot-stream/sabot/internal/control"
)

// listenForSyncs returns the addresses at which readers can reach this process once it leads.
// advertise is as in Endpoint. The caller must call stop.
func (h *host) listenForSyncs(advertise []string) (addrs []string, stop func()) {
	stop = func() {}
	if h.Dedicated && !h.store.Bucket.Limits().Private {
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
