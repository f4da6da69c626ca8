package kinesis

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestStrayMessages(t *testing.T) {
	s := newStream(t, "strays"+rand.Text(), 2)
	// MD5 of a begins with 0c, and of b with 92, so they belong to different shards.
	s.put("a", pack([]string{"a", "b"}, `{"n":1}`, `{"n":2}`, `{"n":3}`))
	s.put("a", []byte(`{"n":4}`))
	for _, c := range []struct {
		strays    string
		rows, bad int
	}{{"", 3, 1}, {KeepStrays, 4, 0}, {DropStrays, 3, 0}} {
		src := s.source()
		src.Strays = c.strays
		schema, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
		if err != nil {
			t.Fatal(err)
		}
		r, err := src.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: splits[0]})
		if err != nil {
			t.Fatal(err)
		}
		rows, bad := 0, 0
		tier.Wait(t, "the end of the shard", func() bool {
			caughtUp := r.(connectors.Lagger).Lag().Empty()
			chunk, err := r.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if chunk.Rows != nil {
				rows += int(chunk.Rows.NumRows())
				chunk.Rows.Release()
			}
			bad += len(chunk.Bad)
			return caughtUp && rows > 0
		})
		r.Close()
		if rows != c.rows || bad != c.bad {
			t.Errorf("with strays %q: %d rows and %d bad records, want %d and %d", c.strays, rows, bad, c.rows, c.bad)
		}
	}
}

// replace deletes the stream, and creates one of the same name with a later creation time.
func (s *testStream) replace() {
	s.t.Helper()
	summary, err := s.s.summary(s.t.Context(), s.c)
	if err == nil {
		_, err = s.c.DeleteStream(s.t.Context(), &kinesis.DeleteStreamInput{StreamName: &s.name})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	tier.Wait(s.t, "the deletion of the stream", func() bool {
		_, err := s.s.summary(s.t.Context(), s.c)
		return err != nil && time.Since(aws.ToTime(summary.StreamCreationTimestamp)) > time.Second
	})
	newStream(s.t, s.name, 1)
}

func TestAReplacedStreamHasAnotherIdentity(t *testing.T) {
	s := newStream(t, "replaced"+rand.Text(), 1)
	identities := func() (source, sink connectors.Identity) {
		var found connectors.Inspection
		schema, _, err := s.source().Describe(t.Context(), connectors.DescribeRequest{})
		if err == nil {
			found, err = (&Sink{Stream: s.name, Endpoint: s.s.endpoint}).Inspect(t.Context(),
				connectors.InspectRequest{Schema: schema})
		}
		if err != nil {
			t.Fatal(err)
		}
		return connectors.IdentityOf(schema), found.Identity
	}
	source, sink := identities()
	if again, _ := identities(); source.Compare(again, nil) != nil {
		t.Errorf("the identity has changed from %v to %v", source, again)
	}
	s.replace()
	newSource, newSink := identities()
	if source.Compare(newSource, nil) == nil || sink.Compare(newSink, nil) == nil {
		t.Errorf("the identities are still %v and %v", newSource, newSink)
	}
}
