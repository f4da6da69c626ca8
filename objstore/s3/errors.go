package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// failed wraps an error of the client with its meaning, its kind and advice for the user.
func (b *Bucket) failed(doing string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", doing, err)
	}
	r := minio.ToErrorResponse(err)
	switch advice := refusal(r); {
	case r.Code == minio.NoSuchKey, r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket:
		return fmt.Errorf("%s: %w", doing, objstore.ErrNotFound)
	case advice != "":
		return base.WithKind(base.Invalid, fmt.Errorf("%s in S3 bucket %s: %w: %s", doing, b.name, err, advice))
	}
	return base.WithKind(base.Retry, fmt.Errorf("%s in S3 bucket %s: %w", doing, b.name, err))
}

// refusal returns advice for the user if retries cannot help, and "" otherwise.
func refusal(r minio.ErrorResponse) string {
	switch r.Code {
	case minio.NoSuchBucket:
		return "create the bucket first"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return "the credentials are not valid; see AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_PROFILE"
	case "RequestTimeTooSkewed":
		return "set this machine's clock"
	case "AuthorizationHeaderMalformed", "PermanentRedirect":
		return "the bucket is in another region; append ?region=NAME to the URL"
	case "QuotaExceeded", "XMinioStorageFull", "InsufficientStorage":
		return "the store is full; free space and start the job again, it resumes from its last checkpoint"
	}
	switch r.StatusCode {
	case http.StatusForbidden, http.StatusUnauthorized:
		return "these credentials lack a permission: a job reads, writes, lists and deletes below its prefix"
	case http.StatusBadRequest, http.StatusNotImplemented, http.StatusMethodNotAllowed:
		return "this store does not support the request"
	}
	return ""
}
