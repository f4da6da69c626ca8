package kinesis

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

// Each generation of shards has the same times, and the last one is empty.
func TestTheBacklogContinuesInChildShards(t *testing.T) {
	s := newStream(t, "backlog-"+rand.Text(), 1)
	for _, reshard := range []func(){s.split, s.merge} {
		s.put("k", []byte(`{"at": "2020-01-01T00:00:00"}`))
		s.put("k", []byte(`{"at": "2020-01-05T00:00:00"}`))
		reshard()
	}
	w := runtest.SQLWorkspace(t, fmt.Sprintf(`create table e (at timestamp, watermark for at as at)
			with (connector = 'kinesis', stream = '%s', endpoint = '%s');
		create table out with (connector = 'file', url = 'DIR/out', format = 'jsonl');
		insert into out select count(*) n from tumble(e, interval '1 day') group by window_start`, s.name, s.s.endpoint))
	w.Connectors = []option.Connector{Connector()}
	w.Expect("run --until-idle", 0)
	w.WantOutput(`{"n":2}`)
}
