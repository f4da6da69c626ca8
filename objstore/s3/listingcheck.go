package s3

import (
	"bytes"
	"errors"
	"io"
	"net/http"
)

// maxListingBytes is far above the size of a thousand entries with the longest keys.
const maxListingBytes = 32 << 20

// listingCheck fails a successful response to a listing that is another document, such as the error
// page of a proxy. minio-go would take it for an empty last page, and files would go unread.
type listingCheck struct{ next http.RoundTripper }

func (c listingCheck) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusOK || !r.URL.Query().Has("list-type") {
		return response, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxListingBytes))
	if err != nil {
		return nil, err
	}
	// Compatible stores may give the root element another name, or omit fields that are false.
	if !bytes.Contains(body, []byte("<ListBucketResult")) && !bytes.Contains(body, []byte("IsTruncated>")) {
		return nil, errors.New("the response is not a listing")
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}
