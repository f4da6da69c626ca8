package image

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/sabot-stream/sabot/deploy/internal/files"
)

// user is the non-root UID and GID, as in distroless images.
const user = 65532

// zones is the path of the time zone database, for ZONEINFO.
const zones = "usr/share/zoneinfo.zip"

// roots is the path of the root certificates.
const roots = "etc/ssl/certs/ca-certificates.crt"

// base returns the files that a static program expects: root certificates, time zones, a user, and
// folders to write to.
func base() ([]files.File, error) {
	zoneinfo, err := timeZones()
	if err != nil {
		return nil, err
	}
	return []files.File{
		files.Dir("etc"),
		{Path: "etc/group", Mode: 0o644, Body: fmt.Appendf(nil, "root:x:0:\nsabot:x:%d:\n", user)},
		{Path: "etc/passwd", Mode: 0o644,
			Body: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nsabot:x:%d:%d::/data:/sbin/nologin\n", user, user)},
		files.Dir("etc/ssl"),
		files.Dir("etc/ssl/certs"),
		{Path: roots, Mode: 0o644, Body: certificates()},
		{Path: "data", Mode: fs.ModeDir | 0o755, Owner: user},
		{Path: "tmp", Mode: fs.ModeDir | fs.ModeSticky | 0o777},
		files.Dir("usr"),
		files.Dir("usr/bin"),
		files.Dir("usr/share"),
		{Path: zones, Mode: 0o644, Body: zoneinfo},
	}, nil
}

// certificates returns Mozilla's roots as PEM, except roots with constraints, which PEM would lose.
func certificates() []byte {
	var b bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a buffer accepts all writes
		}
	}
	return b.Bytes()
}

// timeZones returns the Go toolchain's time zone database.
func timeZones() ([]byte, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find the time zones of the Go toolchain: %w", err)
	}
	b, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		return nil, fmt.Errorf("read the time zones of the Go toolchain: %w", err)
	}
	return b, nil
}
