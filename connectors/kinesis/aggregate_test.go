package kinesis

import (
	"crypto/md5"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// pack returns a record as the Kinesis Producer Library packs it.
func pack(keys []string, data ...string) []byte {
	var body []byte
	for _, k := range keys {
		body = protowire.AppendString(protowire.AppendTag(body, 1, protowire.BytesType), k)
	}
	for i, d := range data {
		record := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(i%len(keys)))
		record = protowire.AppendString(protowire.AppendTag(record, 3, protowire.BytesType), d)
		body = protowire.AppendBytes(protowire.AppendTag(body, 3, protowire.BytesType), record)
	}
	sum := md5.Sum(body)
	return slices.Concat(aggregateMagic, body, sum[:])
}

func TestPackedRecords(t *testing.T) {
	all, err := parseRange("0-340282366920938463463374607431768211455")
	if err != nil {
		t.Fatal(err)
	}
	record := pack([]string{"a", "b"}, "1", "2", "3")
	want := []message{{"a", []byte("1"), false}, {"b", []byte("2"), false}, {"a", []byte("3"), false}}
	if got := deaggregate(nil, "x", record, all); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("messages %v, want %v", got, want)
	}
	// MD5 of a begins with 0c, and of b with 92.
	lower, err := parseRange("0-170141183460469231731687303715884105727")
	if err != nil {
		t.Fatal(err)
	}
	if got := deaggregate(nil, "x", record,
		lower); len(got) != 3 || got[1].stray || !got[2].stray || got[2].key != "b" {
		t.Errorf("messages of the lower half are %v, want those of a, and then a stray one", got)
	}
	record[10]++
	if got := deaggregate(nil, "x", record, all); len(got) != 1 || got[0].key != "x" {
		t.Errorf("a damaged record gives %v, want one message", got)
	}

	s := newStream(t, "packed", 1)
	s.put("x", pack([]string{"a", "b"}, `{"n":1}`, `{"n":"bad"}`, `{"n":3}`))
	s.put("x", []byte(`{"n":4}`))
	src := s.source()
	schema, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for at := connectors.Position(""); len(got) < 4; { // every message with a new reader
		r, err := src.Open(t.Context(),
			connectors.OpenRequest{MaxRows: 1, Schema: schema, Split: splits[0], Position: at})
		if err != nil {
			t.Fatal(err)
		}
		tier.Wait(t, "a message", func() bool {
			c, err := r.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if c.Rows != nil {
				got = append(got, c.Rows.Column(0).ValueStr(0)+c.Rows.Column(1).ValueStr(0))
				c.Rows.Release()
			}
			for range c.Bad {
				got = append(got, "bad")
			}
			if c.After != "" {
				at = c.After
			}
			return c.After != ""
		})
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
	if want := "[1a bad 3a 4x]"; fmt.Sprint(got) != want {
		t.Errorf("messages %v, want %s", got, want)
	}
}

// A record of any content gives messages, or is one itself.
func FuzzUnpack(f *testing.F) {
	all, err := parseRange("0-340282366920938463463374607431768211455")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(pack([]string{"a"}, "1", "2")[4:])
	f.Fuzz(func(t *testing.T, body []byte) {
		sum := md5.Sum(body)
		deaggregate(nil, "x", slices.Concat(aggregateMagic, body, sum[:]), all)
	})
}
