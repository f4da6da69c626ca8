package checkpoint

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Format is the format of the manifests that this package writes. It stands for everything that a
// manifest contains or refers to, such as plans, positions and state. Raise it for any change that
// the previous version would misread. TestFormatFollowsTheSchema notices a change of a stored field.
const Format = 19

// oldestFormat is the lowest format that this package reads. Builds before 0.1 wrote the lower ones.
const oldestFormat = 16

const (
	magic      = "SabotRt\n"
	headerSize = 24
	// These are the first bytes of compressed bodies. No protobuf message begins with them.
	compressed     = 0 // S2
	compressedWell = 1 // Zstandard
	// minCompressedWell is the size of a body that is worth the slower compression. It is then mostly the
	// positions of many splits or tables, which are text.
	minCompressedWell = 256 << 10
	// expectedRatio is a high estimate of how well such a body compresses.
	expectedRatio = 8
	// maxCompressed bounds the size of a body that is compressed, and so what a reader allocates.
	maxCompressed = 64 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeManifest validates a manifest, sets its format and encodes it deterministically.
func EncodeManifest(manifest *pb.Manifest) ([]byte, error) { return new(Encoder).Encode(manifest) }

// withHeader concatenates a header and the pieces of its body.
func withHeader(body [][]byte) []byte {
	b := slices.Concat(slices.Insert(body, 0, make([]byte, headerSize))...)
	copy(b, magic)
	binary.LittleEndian.PutUint32(b[8:], Format)
	binary.LittleEndian.PutUint64(b[12:], uint64(len(b)-headerSize))
	binary.LittleEndian.PutUint32(b[20:], manifestChecksum(b))
	return b
}

// IsManifest reports whether b begins like a manifest of any format, which may be damaged.
func IsManifest(b []byte) bool { return len(b) >= len(magic) && string(b[:len(magic)]) == magic }

// DecodeManifest decodes and validates the body of CURRENT. If the body is truncated or damaged,
// the error is Corrupt; if its format is too new or too old, the error is Invalid.
func DecodeManifest(b []byte) (*pb.Manifest, error) {
	corrupt := func(format string, args ...any) (*pb.Manifest, error) {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("manifest is corrupt: "+format, args...))
	}
	if len(b) < headerSize {
		return corrupt("%d bytes are too short for a header", len(b))
	}
	if string(b[:8]) != magic {
		return corrupt("wrong magic number")
	}
	// The checksum would also catch a wrong length, but could not identify it as a truncation.
	switch n, have := binary.LittleEndian.Uint64(b[12:]), uint64(len(b)-headerSize); {
	case have < n:
		return corrupt("truncated: %d of %d bytes", have, n)
	case have > n:
		return corrupt("%d bytes follow its end", have-n)
	}
	if got, want := manifestChecksum(b), binary.LittleEndian.Uint32(b[20:]); got != want {
		return corrupt("checksum %08x, want %08x", got, want)
	}
	// The checksum covers the format, so a flipped bit cannot pass for a newer version. Check the
	// format before decoding, because protobuf silently accepts fields that it does not know.
	switch f := binary.LittleEndian.Uint32(b[8:]); {
	case f < oldestFormat:
		return nil, base.WithKind(base.Invalid, &obsoleteError{format: f, oldest: oldestFormat})
	case f > Format:
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"it was written by a newer Sabot (format %d; this one reads up to %d): upgrade",
			f, Format))
	}
	body, err := decompress(b[headerSize:])
	if err != nil {
		return corrupt("%v", err)
	}
	manifest := new(pb.Manifest)
	if err := proto.Unmarshal(body, manifest); err != nil {
		return corrupt("%v", err)
	}
	if holdsViewsAsBefore(manifest) {
		return nil, base.WithKind(base.Invalid, &obsoleteError{format: manifest.Format, oldest: heldRowsFormat})
	}
	// Callers follow object indexes without checking them, so an intact encoding is not enough.
	if err := Validate(manifest); err != nil {
		return corrupt("%v", err)
	}
	return manifest, nil
}

// decompress returns the protobuf message in the body of a manifest.
func decompress(body []byte) ([]byte, error) {
	if len(body) > 0 && body[0] == compressedWell {
		// The options are valid, so this cannot fail.
		zip, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxCompressed))
		defer zip.Close()
		// Without spare capacity, the decoder would copy its whole output for each frame.
		return zip.DecodeAll(body[1:], make([]byte, 0, min(expectedRatio*len(body), maxCompressed)))
	}
	if len(body) == 0 || body[0] != compressed {
		return body, nil
	}
	if n, _ := s2.DecodedLen(body[1:]); n > maxCompressed { // Decode reports an invalid length
		return nil, fmt.Errorf("its compressed body claims to have %d bytes", n)
	}
	return s2.Decode(nil, body[1:])
}

// manifestChecksum returns the CRC32C of an encoded manifest, leaving out the checksum field
// itself.
func manifestChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:20], castagnoli), castagnoli, b[headerSize:])
}

// WithFormat returns a copy of an encoded manifest with another format in its header. Tests use it
// to check that readers refuse manifests of other formats.
func WithFormat(b []byte, format uint32) []byte {
	c := slices.Clone(b)
	binary.LittleEndian.PutUint32(c[8:], format)
	binary.LittleEndian.PutUint32(c[20:], manifestChecksum(c))
	return c
}
