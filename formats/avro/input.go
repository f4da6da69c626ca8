package avro

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
)

// maxDepth limits nesting, to protect the stack.
const maxDepth = 300

// input is a cursor over a message. Errors are sticky: later reads return zero values.
type input struct {
	m     []byte
	at    int
	depth int
	err   error
	buf   []byte // scratch for JSON
}

func (in *input) fail(err error) {
	if in.err == nil {
		in.err = err
	}
	in.at = len(in.m)
}

func (in *input) invalid(format string, args ...any) {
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

// each calls read for each item of an array or map. Items can be zero bytes long, so we cap a
// block's count at the message length to bound the work.
func (in *input) each(read func()) {
	if in.depth++; in.depth > maxDepth {
		in.invalid("its values are nested deeper than %d levels", maxDepth)
	}
	for in.err == nil {
		n := in.long()
		if n < 0 { // the block's byte size follows
			n = -n
			in.long()
		}
		if n == 0 {
			break
		}
		if n < 0 || n > int64(len(in.m)) {
			in.invalid("a list of %d items in %d bytes", n, len(in.m))
		}
		for ; n > 0 && in.err == nil; n-- {
			read()
		}
	}
	in.depth--
}

func (in *input) skip(s *schema) {
	switch s.kind {
	case null:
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
		in.each(func() { in.skip(s.items) })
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
	if in.depth++; in.depth > maxDepth {
		in.invalid("its values are nested deeper than %d levels", maxDepth)
	}
	for i := range s.fields {
		if in.err != nil {
			break
		}
		read(&s.fields[i])
	}
	in.depth--
}
