package gcs

import (
	"errors"
	"net/http"

	"cloud.google.com/go/storage"
	"golang.org/x/oauth2"
	"google.golang.org/api/googleapi"

	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// Classify implements gocloud.Store. It avoids gocloud.dev/gcerrors, which reports a missing
// permission as a missing object.
func (store) Classify(err error) httpstore.Response {
	var api *googleapi.Error
	var token *oauth2.RetrieveError
	switch {
	case errors.Is(err, errNoGeneration):
		return httpstore.Response{Status: http.StatusPreconditionFailed}
	case errors.Is(err, storage.ErrObjectNotExist):
		return httpstore.Response{Status: http.StatusNotFound}
	case errors.Is(err, storage.ErrBucketNotExist):
		return httpstore.Response{Status: http.StatusNotFound, Advice: noBucket}
	case errors.As(err, &api):
		return classify(api)
	case errors.As(err, &token) && token.Response != nil && token.Response.StatusCode < http.StatusInternalServerError:
		return httpstore.Response{Status: token.Response.StatusCode, Advice: badCredentials}
	}
	return httpstore.Response{}
}

const (
	noBucket       = "create the bucket first"
	badCredentials = "the credentials are not valid; see GOOGLE_APPLICATION_CREDENTIALS, or run gcloud auth " +
		"application-default login"
)

func classify(e *googleapi.Error) httpstore.Response {
	a := httpstore.Response{Status: e.Code}
	switch e.Code {
	case http.StatusUnauthorized:
		a.Advice = badCredentials
	case http.StatusNotFound: // a missing object is storage.ErrObjectNotExist instead
		a.Advice = noBucket
	case http.StatusForbidden:
		for _, item := range e.Errors {
			if item.Reason == "rateLimitExceeded" || item.Reason == "userRateLimitExceeded" {
				return httpstore.Response{Status: http.StatusTooManyRequests}
			}
		}
		a.Advice = "these credentials lack a permission: a job reads, writes, lists and deletes below its prefix " +
			"(the role Storage Object User)"
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		a.Advice = "this store does not support the request"
	}
	return a
}
