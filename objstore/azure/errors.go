package azure

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"

	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// nonRetriable is a permanent client-side error, such as missing credentials.
type nonRetriable interface {
	error
	NonRetriable()
}

// Classify implements gocloud.Store.
func (store) Classify(err error) httpstore.Response {
	var response *azcore.ResponseError
	var refused nonRetriable
	switch {
	case errors.As(err, &response):
		return classify(response)
	case errors.As(err, &refused):
		return httpstore.Response{Text: "no credentials were found",
			Advice: "set AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_KEY, or AZURE_CLIENT_ID and so on, or run az login"}
	}
	return httpstore.Response{}
}

func classify(e *azcore.ResponseError) httpstore.Response {
	a := httpstore.Response{
		Status: e.StatusCode,
		Text:   strings.TrimSpace(fmt.Sprint(e.StatusCode, " ", e.ErrorCode)),
		Advice: refusal(e),
	}
	// Azure reports a failed If-None-Match as 409 instead of 412.
	if bloberror.Code(e.ErrorCode) == bloberror.BlobAlreadyExists {
		a.Status = http.StatusPreconditionFailed
	}
	return a
}

// refusal returns advice for the user if retries cannot help, and "" otherwise.
func refusal(e *azcore.ResponseError) string {
	switch bloberror.Code(e.ErrorCode) {
	case bloberror.ContainerNotFound, bloberror.ResourceNotFound:
		return "create the container first"
	case bloberror.AuthenticationFailed, bloberror.InvalidAuthenticationInfo:
		return "the credentials are not valid; see AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY"
	case bloberror.BlobImmutableDueToPolicy, bloberror.InvalidBlobType, bloberror.SnapshotsPresent:
		return "the container has objects that cannot be replaced or deleted: use one without immutability " +
			"policies, snapshots and blobs of other types"
	case bloberror.AccountIsDisabled:
		return "the account is disabled"
	}
	switch e.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return "these credentials lack a permission: a job reads, writes, lists and deletes below its prefix (the " +
			"role Storage Blob Data Contributor)"
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return "this store does not support the request"
	}
	return ""
}
