package debian

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ulikunitz/xz"

	"github.com/sabot-stream/sabot/deploy/internal/files"
)

// serveMirror returns a release with some packages, and the files of its mirror. Each package is
// given as archive, name, version and dependencies, and contains a file that is named after it.
func serveMirror(t *testing.T, packages ...[4]string) (Release, fstest.MapFS) {
	mirror, indexes := fstest.MapFS{}, map[string]string{}
	for _, p := range packages {
		name := p[1] + "_" + p[2]
		control := fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: arm64\nMaintainer: m\nDescription: d\n", p[1], p[2])
		body := bytes.NewBufferString("!<arch>\n")
		add := func(member string, content []byte) {
			fmt.Fprintf(body, "%-16s%-12d%-6d%-6d%-8d%-10d`\n%s", member, 0, 0, 0, 644, len(content), content)
			body.WriteString("\n"[:len(content)%2])
		}
		add("debian-binary", []byte("2.0\n"))
		add("control.tar.gz", tarOf(t, files.File{Path: "./control", Body: []byte(control)}))
		add("data.tar.gz", tarOf(t, files.Dir("./usr"), files.File{Path: "./usr/" + name},
			files.File{Path: "./usr/share/man/a"}))
		mirror[p[0]+"/"+name+".deb"] = &fstest.MapFile{Data: body.Bytes()}
		indexes[p[0]] += fmt.Sprintf("%sDepends: %s\nFilename: %s.deb\nSHA256: %x\n\n", control, p[3], name,
			sha256.Sum256(body.Bytes()))
	}
	for archive, suite := range map[string]string{"debian": "s", "debian-security": "s-security"} {
		var compressed bytes.Buffer
		w, err := xz.NewWriter(&compressed)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(w, indexes[archive])
		w.Close()
		mirror[archive+"/dists/"+suite+"/main/binary-arm64/Packages.xz"] = &fstest.MapFile{Data: compressed.Bytes()}
	}
	server := httptest.NewServer(http.FileServerFS(mirror))
	t.Cleanup(server.Close)
	return Release{Mirror: server.URL, Suite: "s", Arch: "arm64"}, mirror
}

func tarOf(t *testing.T, content ...files.File) []byte {
	var b bytes.Buffer
	if err := files.TarGz(&b, time.Unix(0, 0), content); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestUnpack(t *testing.T) {
	release, mirror := serveMirror(t,
		[4]string{"debian", "app", "1.9", "old"},
		[4]string{"debian-security", "app", "1.10", "lib:any (>= 1) | other, debconf"},
		[4]string{"debian", "lib", "2", "app"},
		[4]string{"debian-security", "lib", "2~rc1", ""})
	content, err := release.Unpack(t.Context(), "app")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range content {
		got = append(got, f.Path)
	}
	want := []string{"usr/app_1.10", "var/lib/dpkg/status.d/app", "usr/lib_2", "var/lib/dpkg/status.d/lib"}
	if !slices.Equal(got, want) {
		t.Errorf("the files are %q, want %q", got, want)
	}

	mirror["debian/lib_2.deb"] = mirror["debian-security/lib_2~rc1.deb"]
	for name, want := range map[string]string{"app": "checksum", "missing": "has no package missing"} {
		if _, err := release.Unpack(t.Context(), name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("unpacking %s gives %v, want %q", name, err, want)
		}
	}
}
