package ownership

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Home returns a name for a bucket that is the same in all processes that use the bucket.
func Home(bucket string) string { return bucketurl.Canonical(bucket) }

// NewID returns the id of a job that has none in its bucket yet.
func NewID(job, bucket string) string {
	home := Home(bucket)
	endpoint := endpointOf(bucket)
	machine := ""
	// Two laptops may well have the same path, or the same bucket in a store of their own.
	if isLocal := !strings.Contains(home, "://") || isLoopback(endpoint); isLocal {
		machine, _ = os.Hostname() // empty on error
	}
	return digest(job, home, endpoint, machine)
}

// endpointOf returns the address of the store that has a bucket, or "" for the cloud's own.
func endpointOf(bucket string) string {
	u, err := url.Parse(bucket)
	if err != nil || u.Scheme == "" || u.Scheme == "file" {
		return ""
	}
	for _, endpoint := range []string{u.Query().Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3")} {
		if endpoint != "" {
			return endpoint
		}
	}
	return os.Getenv("AWS_ENDPOINT_URL")
}

func isLoopback(endpoint string) bool {
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || (err == nil && address.IsLoopback())
}

// digest returns eight hex digits.
func digest(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:4])
}

// IsElsewhere reports whether an instance was last started in another bucket than home, so that this
// bucket has been moved or is a copy. An empty home is unknown, and matches any other.
func IsElsewhere(instance *pb.Instance, home string) bool {
	return instance.GetHome() != "" && home != "" && instance.Home != home
}
