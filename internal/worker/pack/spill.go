package pack

import (
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// Spill is a pack that is uploaded before its snapshot is complete, to free memory.
type Spill struct {
	Object *pb.Object // the uploader sets its key
	Body   objstore.Pieces
}

// NewSpill returns an empty pack.
func NewSpill() *Spill { return &Spill{Object: &pb.Object{}} }

// Extent is a byte range of a Spill. It does not keep the bytes in memory.
type Extent struct {
	Object         *pb.Object
	Offset, Length int64
	crc            uint32
}

// Add appends b, which must not change until the pack is uploaded.
func (s *Spill) Add(b ...[]byte) *Extent {
	x := &Extent{s.Object, s.Object.Size, int64(objstore.Pieces(b).Len()), Checksum(b...)}
	s.Body, s.Object.Size = append(s.Body, b...), s.Object.Size+x.Length
	return x
}

// Uploaded lists the pack of x among the objects of the snapshot, and returns x as a section.
func (p *Writer) Uploaded(x *Extent, rows int64) *pb.Section {
	if p.uploaded == nil {
		p.uploaded = map[*pb.Object]uint32{}
	}
	if p.uploaded[x.Object] == 0 {
		p.objs, p.data = append(p.objs, x.Object), append(p.data, nil)
		p.uploaded[x.Object] = uint32(len(p.objs))
	}
	return &pb.Section{Object: p.uploaded[x.Object] - 1, Offset: x.Offset, Length: x.Length, Crc: x.crc, Rows: rows}
}

// Locate returns the object and offset of spilled. If spilled is nil, Locate adds b instead.
func (p *Writer) Locate(kind Kind, spilled *Extent, b []byte) (object uint32, offset int64) {
	if spilled == nil {
		return p.Add(kind, b)
	}
	return p.Uploaded(spilled, 0).Object, spilled.Offset
}
