package kafka

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

func TestLargeRecordIsNotHeld(t *testing.T) {
	const size = 2 * maxInflated
	record := append(binary.AppendVarint(nil, size), make([]byte, size)...)
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		compressor, err := kgo.DefaultCompressor(codec)
		if err != nil {
			t.Fatal(err)
		}
		d := newDecompressor(connectors.LeastRowLimit)
		_, stream, err := d.open(compressor.Compress(new(bytes.Buffer), record))
		if err != nil || stream == nil {
			t.Fatalf("%v: got the error %v, and no stream", codec, err)
		}
		if head, got, err := d.next(bufio.NewReader(stream)); err != nil || got != size || cap(head) > 1<<10 {
			t.Errorf("%v: holds %d of %d bytes: %v", codec, cap(head), got, err)
		}
	}
}
