package httpstore

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/objstore"
)

const (
	// An upload in parts takes two more round trips, which pay off from minPartedBytes.
	minPartedBytes = 32 << 20
	partBytes      = 8 << 20
	partsAtOnce    = 8
	// abortTimeout limits the cleanup of an upload, which also runs after its context has ended.
	abortTimeout = 2 * time.Second
)

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, body []byte) error {
	return b.PutPieces(ctx, key, objstore.Pieces{body})
}

// PutPieces implements objstore.PieceWriter.
func (b *Bucket) PutPieces(ctx context.Context, key string, pieces objstore.Pieces) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	body := newBody(pieces)
	defer body.close()
	// After any failure of the parts, one request writes the whole object. That covers a store or a role
	// without multipart uploads, and a completion whose response was lost, which cannot be repeated.
	if parts, ok := b.driver.(PartWriter); ok && body.size >= minPartedBytes && b.putParts(ctx, parts, k, body) == nil {
		return nil
	}
	r := request{kind: writing, bytes: body.size, hedge: objstore.HasUniqueKeys(ctx), written: k}
	_, err = send(ctx, b, r, func(ctx context.Context) (objstore.Version, error) { return b.write(ctx, k, body, nil) })
	if err != nil {
		return b.explain("write "+key, err)
	}
	return nil
}

// write sends one write, and reports the outcome to the pacer.
func (b *Bucket) write(
	ctx context.Context, key string, body *body, expected *objstore.Version,
) (objstore.Version, error) {
	sent := time.Now()
	v, err := b.driver.Write(ctx, key, body.reader(), expected)
	if err == nil {
		b.pacer.wrote(key)
	} else if b.driver.Classify(err).Status == http.StatusTooManyRequests {
		b.pacer.refused(key, sent)
	}
	return v, err
}

// putParts uploads an object in parallel parts.
func (b *Bucket) putParts(ctx context.Context, w PartWriter, key string, body *body) error {
	upload, err := send(ctx, b, request{kind: writing}, func(ctx context.Context) (string, error) {
		return w.BeginUpload(ctx, key)
	})
	if err != nil {
		return err
	}
	receipts := make([]string, (body.size+partBytes-1)/partBytes)
	parts, partsCtx := errgroup.WithContext(ctx)
	parts.SetLimit(partsAtOnce)
	for i := range receipts {
		parts.Go(func() (err error) {
			off := int64(i) * partBytes
			// Both copies of a part have the same bytes, and a late one finds its upload gone.
			r := request{kind: writing, bytes: min(partBytes, body.size-off), hedge: true}
			receipts[i], err = send(partsCtx, b, r, func(ctx context.Context) (string, error) {
				return w.WritePart(ctx, key, upload, i, io.NewSectionReader(body, off, r.bytes))
			})
			return err
		})
	}
	if err = parts.Wait(); err == nil {
		_, err = send(ctx, b, request{kind: completing}, func(ctx context.Context) (struct{}, error) {
			return struct{}{}, w.CompleteUpload(ctx, key, upload, receipts)
		})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = w.AbortUpload(ctx, key, upload) // a lifecycle rule must remove the parts of a crashed process anyway
	}
	return err
}

// PutIf implements objstore.Bucket.
func (b *Bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	return b.PutPiecesIf(ctx, key, objstore.Pieces{body}, expected)
}

// PutPiecesIf implements objstore.PieceWriter. It sends one request of any size, because stores differ in
// whether the completion of a multipart upload honors conditions.
func (b *Bucket) PutPiecesIf(
	ctx context.Context, key string, pieces objstore.Pieces, expected objstore.Version,
) (objstore.Version, error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return "", err
	}
	body := newBody(pieces)
	defer body.close()
	r, attempts := request{kind: writing, bytes: body.size, conditional: true, written: k}, 0
	v, err := send(ctx, b, r, func(ctx context.Context) (objstore.Version, error) {
		attempts++
		return b.write(ctx, k, body, &expected)
	})
	if err == nil {
		return v, nil
	}
	switch a := b.driver.Classify(err); {
	case attempts > 1 && a.Advice == "":
		// A proxy may answer 503 after it has passed a request on. The retry then fails on the effect of
		// the first attempt, which must not look like a lost race.
	case a.Status == http.StatusPreconditionFailed:
		return "", fmt.Errorf("write %s: %w", key, objstore.ErrPrecondition)
	case a.Status == http.StatusNotFound && a.Advice == "" && expected != objstore.Absent:
		return "", fmt.Errorf("write %s: it does not exist: %w", key, objstore.ErrPrecondition)
	case a.Advice != "":
		return "", b.explain("write "+key, err)
	case a.Status == http.StatusConflict:
		return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrConflict, b.brief(err))
	}
	return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrAmbiguous, b.brief(err))
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	_, err = send(ctx, b, request{kind: deleting}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.driver.Delete(ctx, k)
	})
	if a := b.driver.Classify(err); err != nil && (a.Status != http.StatusNotFound || a.Advice != "") {
		return b.explain("delete "+key, err)
	}
	return nil
}
