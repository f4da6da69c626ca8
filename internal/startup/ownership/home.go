package ownership

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Home returns a name for a bucket that is the same in all processes that use the bucket. It omits the
// options of a URL, and the machine that has a folder, because containers get new host names.
func Home(bucket string) string {
	u, err := url.Parse(bucket)
	switch {
	case err != nil || u.Scheme == "":
		folder, _, _ := strings.Cut(bucket, "?")
		return resolve(folder)
	case u.Scheme == "file":
		return resolve(u.Host + u.Path)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.Path, "/")
}

// resolve returns the absolute path of a folder without symbolic links. The folder need not exist yet.
func resolve(folder string) string {
	path, err := filepath.Abs(folder)
	if err != nil {
		return folder
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}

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
