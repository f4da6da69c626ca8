package http_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	sabothttp "github.com/sabot-stream/sabot/connectors/http"
)

func TestSilentSink(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var received []conntest.Row
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var rows []conntest.Row
		if err := json.NewDecoder(r.Body).Decode(&rows); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		received = append(received, rows...)
	}))
	t.Cleanup(server.Close)
	conntest.SilentSink(t, func(n *conntest.Network) (connectors.Sink, conntest.Table) {
		return sabothttp.Sink{URL: n.URL(server.URL)}, conntest.Table{Rows: func() []conntest.Row {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(received)
		}}
	})
}
