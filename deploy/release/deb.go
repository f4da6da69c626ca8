package release

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/deploy/internal/files"
	"github.com/sabot-stream/sabot/deploy/internal/program"
)

// deb builds a Debian package, which is an ar archive with three members. See deb(5).
func deb(version string, p program.Program, installed []files.File) ([]byte, error) {
	size := 0
	paths := slices.Clone(installed)
	for i, f := range installed {
		size += len(f.Body)
		paths[i].Path = "./" + f.Path
	}
	control := fmt.Sprintf(`Package: %s
Version: %s
Architecture: %s
Maintainer: %s
Installed-Size: %d
Section: utils
Priority: optional
Homepage: %s
Description: %s
 %s
`, name, version, p.Arch, maintainer, size>>10, homepage, summary, description) // Debian uses the same arch names

	var about, content bytes.Buffer
	if err := files.TarGz(&about, p.Time,
		[]files.File{{Path: "./control", Mode: 0o644, Body: []byte(control)}}); err != nil {
		return nil, err
	}
	if err := files.TarGz(&content, p.Time, paths); err != nil {
		return nil, err
	}
	var ar bytes.Buffer
	ar.WriteString("!<arch>\n")
	for _, member := range []struct {
		name string
		body []byte
	}{{"debian-binary", []byte("2.0\n")}, {"control.tar.gz", about.Bytes()}, {"data.tar.gz", content.Bytes()}} {
		fmt.Fprintf(&ar, "%-16s%-12d%-6d%-6d%-8s%-10d`\n", member.name, p.Time.Unix(), 0, 0, "100644", len(member.body))
		ar.Write(member.body)
		if len(member.body)%2 == 1 {
			ar.WriteByte('\n')
		}
	}
	return ar.Bytes(), nil
}
