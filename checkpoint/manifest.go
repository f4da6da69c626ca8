package checkpoint

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Format is the newest manifest format that this package reads. A manifest is written in the lowest
// format that covers its features, so older versions refuse it only if they would misread it:
//
//	1  state and rows in packs
//	2  retractions
//	3  split archives
//	4  partial aggregates in exchanges, which only earlier versions wrote
//	5  per-input watermarks, versioned archives, set-aside splits, result tables, truncates
const Format = 5

// formatOf returns the lowest format that suffices for a manifest.
func formatOf(manifest *pb.Manifest) uint32 {
	if slices.ContainsFunc(manifest.Outputs, Reconciles) ||
		slices.ContainsFunc(manifest.Tables, func(t *pb.Table) bool { return t.Kind == ResultKind }) {
		return 5
	}
	for _, src := range manifest.Sources {
		if src.Archive.GetVersions() ||
			slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return s.Problem != "" }) {
			return 5
		}
	}
	for _, p := range Partitions(manifest) {
		if len(p.InputWatermarksUs) > 0 {
			return 5
		}
	}
	if len(manifest.Exchanges) > 0 {
		return 4
	}
	if slices.ContainsFunc(manifest.Sources, func(s *pb.Source) bool { return s.Archive != nil }) {
		return 3
	}
	retracts := func(o *pb.Output) bool { return slices.ContainsFunc(o.Sections, (*pb.Section).GetSigns) }
	if slices.ContainsFunc(manifest.Outputs, retracts) {
		return 2
	}
	return 1
}

const (
	magic      = "SabotRt\n"
	headerSize = 24
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeManifest validates a manifest, sets its format and encodes it deterministically.
func EncodeManifest(manifest *pb.Manifest) ([]byte, error) {
	if f := formatOf(manifest); manifest.Format != f { // avoid a racy write to a shared manifest
		manifest.Format = f
	}
	if err := Validate(manifest); err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	b := make([]byte, headerSize, headerSize+proto.Size(manifest))
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, manifest)
	if err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	copy(b, magic)
	binary.LittleEndian.PutUint32(b[8:], manifest.Format)
	binary.LittleEndian.PutUint64(b[12:], uint64(len(b)-headerSize))
	binary.LittleEndian.PutUint32(b[20:], manifestChecksum(b))
	return b, nil
}

// DecodeManifest decodes and validates the body of CURRENT. If the body is truncated or damaged,
// the error is Corrupt; if its format is newer than Format, the error is Invalid.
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
	if f := binary.LittleEndian.Uint32(b[8:]); f > Format {
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"it was written by a newer Sabot (format %d; this one reads up to %d): upgrade",
			f, Format))
	}
	manifest := new(pb.Manifest)
	if err := proto.Unmarshal(b[headerSize:], manifest); err != nil {
		return corrupt("%v", err)
	}
	// Callers follow object indexes without checking them, so an intact encoding is not enough.
	if err := Validate(manifest); err != nil {
		return corrupt("%v", err)
	}
	upgradeTables(manifest)
	return manifest, nil
}

// manifestChecksum returns the CRC32C of an encoded manifest, leaving out the checksum field
// itself.
func manifestChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:20], castagnoli), castagnoli, b[headerSize:])
}

// WithFormat returns a copy of an encoded manifest with another format in its header. Tests use it
// to check that readers refuse manifests of a newer format.
func WithFormat(b []byte, format uint32) []byte {
	c := slices.Clone(b)
	binary.LittleEndian.PutUint32(c[8:], format)
	binary.LittleEndian.PutUint32(c[20:], manifestChecksum(c))
	return c
}
