package s3

import (
	"errors"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

func (*driver) Classify(err error) httpstore.Response {
	switch {
	case errors.Is(err, errUnsigned):
		return httpstore.Response{Status: http.StatusForbidden, Advice: awsauth.ErrNoCredentials.Error()}
	case err != nil && base.KindOf(err) == base.Invalid: // from the credential chain
		return httpstore.Response{Advice: "test the credentials with aws sts get-caller-identity"}
	}
	r := minio.ToErrorResponse(err)
	switch r.Code { // some compatible stores send these codes with another status
	case minio.NoSuchKey:
		return httpstore.Response{Status: http.StatusNotFound}
	case minio.PreconditionFailed:
		return httpstore.Response{Status: http.StatusPreconditionFailed}
	case "RequestTimeout": // S3 sends it with the status 400
		return httpstore.Response{Status: http.StatusRequestTimeout}
	case "SlowDown", "SlowDownRead", "SlowDownWrite", "Throttling", "ThrottlingException", "RequestThrottled",
		"RequestLimitExceeded":
		if r.StatusCode != http.StatusTooManyRequests {
			return httpstore.Response{Status: http.StatusServiceUnavailable}
		}
	}
	return httpstore.Response{Status: r.StatusCode, Advice: refusal(r)}
}

// refusal returns advice for the user if retries cannot help, and "" otherwise.
func refusal(r minio.ErrorResponse) string {
	switch r.Code {
	case minio.NoSuchBucket:
		return "create the bucket first, for example with sabot bucket create --bucket URL"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return "the credentials are not valid; see AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_PROFILE"
	case "RequestTimeTooSkewed":
		return "correct this machine's clock"
	case "AuthorizationHeaderMalformed", "PermanentRedirect":
		return "the bucket is in another region; append ?region=NAME to the URL"
	case "QuotaExceeded", "XMinioStorageFull", "InsufficientStorage":
		return "the store is full; free space and restart the job to resume from its last checkpoint"
	}
	switch r.StatusCode {
	case http.StatusForbidden, http.StatusUnauthorized:
		return "these credentials lack a permission: a job reads, writes, lists and deletes below its prefix"
	case http.StatusBadRequest, http.StatusNotImplemented, http.StatusMethodNotAllowed:
		return "this store does not support the request"
	}
	return ""
}
