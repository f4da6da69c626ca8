package azure

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	azureblobs "github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore/internal/gocloud"
)

// driver adds httpstore.PartWriter to a driver. Parts are staged blocks.
type driver struct {
	gocloud.Driver
	blob func(key string) *blockblob.Client
}

// BeginUpload sends no request. All writers of a blob share its staged blocks, so the upload is a random
// prefix of their names.
func (driver) BeginUpload(context.Context, string) (string, error) {
	return clock.Real().Random(8), nil
}

func (d driver) WritePart(ctx context.Context, key, upload string, part int, body *io.SectionReader) (string, error) {
	// The names of a blob's blocks must have the same length.
	block := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%s%08d", upload, part))
	_, err := d.blob(key).StageBlock(ctx, block, streaming.NopCloser(body), nil)
	return block, err
}

func (d driver) CompleteUpload(ctx context.Context, key, _ string, blocks []string) error {
	headers := &azureblobs.HTTPHeaders{BlobContentType: new(gocloud.ContentType)}
	_, err := d.blob(key).CommitBlockList(ctx, blocks, &blockblob.CommitBlockListOptions{HTTPHeaders: headers})
	return err
}

// AbortUpload sends no request. Azure discards staged blocks at the blob's next write, or after a week.
func (driver) AbortUpload(context.Context, string, string) error { return nil }
