package merges

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// lane buffers the latest version of each row written since the last barrier.
type lane struct {
	ranges []rowkey.Range
	store  *objstate.Store
	rows   []row
	at     map[id]int // index in rows
}

func newLane(spec objstate.Spec, ranges []rowkey.Range) (*lane, error) {
	l := &lane{ranges: ranges, at: map[id]int{}}
	none := objstate.Version{Of: func(string) []objstate.Ref { return nil }}
	var err error
	l.store, err = objstate.NewStore(objstate.Options{
		Ranges:    ranges,
		Watermark: base.NoTime,
		KeyFields: []arrow.Field{{Name: "key", Type: int64Type}},
		Refs:      func() objstate.Version { return none },
	})
	if err != nil {
		return nil, err
	}
	l.store.Add(spec, l)
	return l, nil
}

func (l *lane) put(x row) {
	if i, ok := l.at[id{x.key, x.at}]; ok {
		l.rows[i] = x
		return
	}
	l.at[id{x.key, x.at}] = len(l.rows)
	l.rows = append(l.rows, x)
}

// Freeze implements objstate.Part.
func (l *lane) Freeze(f *objstate.Frame) {
	var key, suffix []byte
	for i := range l.rows {
		x := &l.rows[i]
		key = rowkey.AppendInt64(key[:0], x.key)
		suffix = x.suffix(suffix[:0])
		f.Row(rowkey.HashOf(key), key, suffix, int64(x.at), segment.Put, x.values[:]...)
	}
	l.rows = l.rows[:0]
	clear(l.at)
}

// Load implements objstate.Part. It is never called, because the simulation looks up no state.
func (l *lane) Load(uint64, []byte, []byte, *segment.Rows, int) {}

// suffix appends the part of the row's stored key that follows the stream's key.
func (x row) suffix(dst []byte) []byte {
	if x.at == 0 {
		return dst
	}
	return binary.BigEndian.AppendUint64(dst, uint64(x.at))
}

// rowsOf converts rows to their columnar segment form.
func rowsOf(schema segment.Schema, all []row) *segment.Rows {
	r := segment.New(schema)
	for _, x := range all {
		key := rowkey.AppendInt64(nil, x.key)
		r.KeyBytes = binary.BigEndian.AppendUint32(r.KeyBytes, rowkey.Hash32(rowkey.HashOf(key)))
		r.KeyBytes = x.suffix(append(r.KeyBytes, key...))
		r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
		r.Ops = append(r.Ops, segment.Put)
		for i, v := range x.values {
			r.Cols[i].Ints = append(r.Cols[i].Ints, v)
		}
	}
	return r
}

// pack appends the frozen state to body, and returns the new references by partition.
func (l *lane) pack(f *objstate.Frozen, body []byte,
	snapshot uint64) ([]byte, map[rowkey.Range][]*pb.Reference, error) {
	refs := map[rowkey.Range][]*pb.Reference{}
	err := f.Encode(func(seg []byte, m objstate.Meta) error {
		for _, rng := range m.Ranges {
			refs[rng] = append(refs[rng], &pb.Reference{
				Table:    m.Table,
				Offset:   int64(len(body)),
				Length:   int64(len(seg)),
				Crc:      m.Info.CRC,
				PeriodLo: int64(m.Period.Lo),
				PeriodHi: int64(m.Period.Hi),
				Rows:     int64(m.Info.Rows),
				Snapshot: snapshot,
				Lo:       rng.Lo,
				Hi:       rng.Hi,
			})
		}
		body = append(body, seg...)
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("encode snapshot %d: %w", snapshot, err)
	}
	return body, refs, nil
}
