package avro

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

const (
	// maxDepth limits the nesting of decoded values.
	maxDepth = 300
	// maxSkipDepth protects the stack. It is far above maxDepth, so that a file's reader can get
	// past a record that is too deep to decode.
	maxSkipDepth = 50_000
)

// input is a cursor over a message. Errors are sticky: later reads return zero values.
type input struct {
	m      []byte
	at     int
	depth  int
	before int // the builder's StringBytes before this message
	err    error
	buf    []byte // scratch for JSON
}

func (in *input) fail(err error) {
	if in.err == nil {
		in.err = err
	}
	in.at = len(in.m)
}

func (in *input) invalid(format string, args ...any) {
	if in.err != nil {
		return
	}
	in.fail(&formats.Bad{Reason: "it does not match its Avro schema: " + fmt.Sprintf(format, args...)})
}

// long reads an int or a long.
func (in *input) long() int64 {
	u, shift := uint64(0), 0
	for i := in.at; i < len(in.m) && shift < 63; i++ {
		c := in.m[i]
		u |= uint64(c&0x7f) << shift
		if c < 0x80 {
			in.at = i + 1
			return int64(u>>1) ^ -int64(u&1)
		}
		shift += 7
	}
	return in.longSlow()
}

// longSlow handles ten-byte and malformed varints.
func (in *input) longSlow() int64 {
	u, n := binary.Uvarint(in.m[in.at:])
	if n <= 0 {
		in.invalid("there is no valid number at byte %d of %d", in.at, len(in.m))
		return 0
	}
	in.at += n
	return int64(u>>1) ^ -int64(u&1)
}

// take reads n bytes.
func (in *input) take(n int) []byte {
	if n < 0 || n > len(in.m)-in.at {
		in.invalid("a value of %d bytes at byte %d exceeds the message length of %d", n, in.at, len(in.m))
		return nil
	}
	in.at += n
	return in.m[in.at-n : in.at]
}

// bytes reads bytes, or a string whose encoding is not checked.
func (in *input) bytes() []byte { return in.take(int(in.long())) }

func (in *input) text() []byte {
	b := in.bytes()
	if !text.ValidUTF8(b) {
		in.invalid("the string that ends at byte %d is not valid UTF-8", in.at)
	}
	return b
}

func (in *input) boolean() bool {
	b := in.take(1)
	if len(b) == 1 && b[0] > 1 {
		in.invalid("%d is not a boolean", b[0])
	}
	return len(b) == 1 && b[0] == 1
}

func (in *input) float() float64 {
	if b := in.take(4); b != nil {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
	}
	return 0
}

func (in *input) double() float64 {
	if b := in.take(8); b != nil {
		return math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	return 0
}

// branch reads a union's branch index.
func (in *input) branch(s *schema) int {
	k := in.long()
	if k < 0 || k >= int64(len(s.branches)) {
		in.invalid("branch %d of a union with %d", k, len(s.branches))
		return 0
	}
	return int(k)
}

func (in *input) symbol(s *schema) string {
	k := in.long()
	if in.err == nil && (k < 0 || k >= int64(len(s.symbols))) {
		in.invalid("symbol %d of %s, which has %d", k, s.name, len(s.symbols))
	}
	if in.err != nil {
		return ""
	}
	return s.symbols[k]
}

// checkSize fails if a decoded size is out of proportion to the bytes read so far.
func (in *input) checkSize(decoded int) {
	if decoded > schemas.SizeLimit(in.at) {
		in.fail(schemas.ErrTooLarge)
	}
}

func (in *input) checkDepth(limit int) {
	if in.depth > limit && in.err == nil {
		in.fail(&formats.Bad{Reason: fmt.Sprintf("its values are nested deeper than %d levels", maxDepth)})
	}
}

// block returns the number of items in the next block of an array or map, or 0 at the end.
func (in *input) block() int64 {
	n := in.long()
	if n < 0 { // the block's byte size follows
		n = -n
		in.long()
	}
	if n < 0 {
		in.invalid("a list has %d items", n)
	}
	if in.err != nil {
		return 0
	}
	return n
}

// each calls read for each item of an array or map. If items can be zero bytes long, read must
// bound the work with checkSize.
func (in *input) each(read func()) {
	in.depth++
	for n := in.block(); n > 0; n = in.block() {
		for ; n > 0 && in.err == nil; n-- {
			read()
		}
	}
	in.depth--
}

// skip moves past a value. It does not visit empty values, so the message length bounds the work.
func (in *input) skip(s *schema) {
	if s.empty {
		return
	}
	switch s.kind {
	case boolean:
		in.take(1)
	case integer, long, enum:
		in.long()
	case float:
		in.take(4)
	case double:
		in.take(8)
	case octets, str:
		in.bytes()
	case fixed:
		in.take(s.size)
	case union:
		in.skip(s.branches[in.branch(s)])
	case list:
		if !s.items.empty {
			in.each(func() { in.skip(s.items) })
			return
		}
		for in.block() > 0 {
		}
	case mapping:
		in.each(func() {
			in.bytes()
			in.skip(s.items)
		})
	case record:
		in.record(s, func(f *field) { in.skip(f.t) })
	}
}

// record calls read for each field of a record.
func (in *input) record(s *schema, read func(*field)) {
	in.depth++
	in.checkDepth(maxSkipDepth)
	for i := range s.fields {
		if in.err != nil {
			break
		}
		read(&s.fields[i])
	}
	in.depth--
}
