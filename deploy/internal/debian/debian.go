// Package debian unpacks the packages of a Debian release for any architecture, without dpkg.
//
// It runs no maintainer scripts, so it suits libraries and interpreters, but not services. It
// checks each package against the mirror's index, and relies on TLS for the index itself.
package debian

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ulikunitz/xz"
	"pault.ag/go/debian/deb"
	"pault.ag/go/debian/version"

	"github.com/sabot-stream/sabot/deploy/internal/files"
)

// Release is a version of Debian for one architecture.
type Release struct {
	Mirror string // URL of the folder that contains debian and debian-security
	Suite  string // such as trixie
	Arch   string // such as arm64
}

// entry is a package's paragraph in an index.
type entry struct {
	archive string // URL against which its file name is resolved
	text    string
}

// field returns the value of a field that has one line, or "".
func (e entry) field(name string) string {
	_, rest, _ := strings.Cut("\n"+e.text, "\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// dependencies returns the packages that e needs. Of alternatives, it takes the first, as apt does.
func (e entry) dependencies() (names []string) {
	for relation := range strings.SplitSeq(e.field("Pre-Depends")+","+e.field("Depends"), ",") {
		if words := strings.Fields(relation); len(words) > 0 {
			name, _, _ := strings.Cut(words[0], ":") // as in python3:any
			names = append(names, name)
		}
	}
	return names
}

// installers are needed only by maintainer scripts.
var installers = []string{"debconf", "dpkg"}

// Unpack returns the files of the newest versions of some packages and their dependencies. It lists
// the packages in var/lib/dpkg/status.d, where vulnerability scanners look for them.
func (r Release) Unpack(ctx context.Context, names ...string) ([]files.File, error) {
	index, err := r.index(ctx)
	if err != nil {
		return nil, err
	}
	var all []files.File
	names = slices.Clone(names)
	for i := 0; i < len(names); i++ {
		e, ok := index[names[i]]
		if !ok {
			return nil, fmt.Errorf("the release %s of Debian has no package %s for %s", r.Suite, names[i], r.Arch)
		}
		for _, name := range e.dependencies() {
			if !slices.Contains(names, name) && !slices.Contains(installers, name) {
				names = append(names, name)
			}
		}
		content, err := e.unpack(ctx)
		if err != nil {
			return nil, fmt.Errorf("unpack Debian's package %s: %w", names[i], err)
		}
		status := files.File{Path: "var/lib/dpkg/status.d/" + names[i], Mode: 0o644, Body: []byte(e.text + "\n")}
		all = append(append(all, content...), status)
	}
	return all, nil
}

// index returns the newest version of each package. That is not always the one in the security
// archive, because a point release may supersede it.
func (r Release) index(ctx context.Context) (map[string]entry, error) {
	newest := map[string]entry{}
	for _, suffix := range []string{"", "-security"} {
		archive := strings.TrimSuffix(r.Mirror, "/") + "/debian" + suffix
		url := fmt.Sprintf("%s/dists/%s/main/binary-%s/Packages.xz", archive, r.Suite+suffix, r.Arch)
		text, err := readIndex(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("read Debian's index of packages: %w", err)
		}
		for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
			e := entry{archive, paragraph}
			name := e.field("Package")
			if other, ok := newest[name]; !ok || e.supersedes(other) {
				newest[name] = e
			}
		}
	}
	return newest, nil
}

func (e entry) supersedes(other entry) bool {
	// An invalid version counts as the lowest.
	mine, _ := version.Parse(e.field("Version"))
	theirs, _ := version.Parse(other.field("Version"))
	return version.Compare(mine, theirs) > 0
}

func readIndex(ctx context.Context, url string) (string, error) {
	compressed, err := download(ctx, url)
	if err != nil {
		return "", err
	}
	r, err := xz.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(r)
	return string(text), err
}

// unpack returns the files and links of a package. Of its documentation, it keeps only the license.
func (e entry) unpack(ctx context.Context) (content []files.File, err error) {
	url := e.archive + "/" + e.field("Filename")
	body, err := download(ctx, url)
	if err != nil {
		return nil, err
	}
	if fmt.Sprintf("%x", sha256.Sum256(body)) != e.field("SHA256") {
		return nil, fmt.Errorf("%s does not have the checksum that the index lists", url)
	}
	archive, err := deb.Load(bytes.NewReader(body), url)
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	for {
		h, err := archive.Data.Next()
		if errors.Is(err, io.EOF) {
			return content, nil
		} else if err != nil {
			return nil, err
		}
		f := files.File{Path: path.Clean(h.Name), Mode: fs.FileMode(h.Mode).Perm()}
		if h.Typeflag == tar.TypeDir || isManual(f.Path) {
			continue
		}
		switch h.Typeflag {
		case tar.TypeSymlink:
			f.Link = h.Linkname
		case tar.TypeLink:
			f.Link = path.Join("/", h.Linkname)
		default:
			if f.Body, err = io.ReadAll(archive.Data); err != nil {
				return nil, err
			}
		}
		content = append(content, f)
	}
}

func isManual(name string) bool {
	// A package's whole folder may be a link to that of another package.
	if matched, _ := path.Match("usr/share/doc/*", name); matched || path.Base(name) == "copyright" {
		return false
	}
	return strings.HasPrefix(name, "usr/share/doc/") || strings.HasPrefix(name, "usr/share/man/")
}

// downloadTimeout allows for an index of 10 MB on a slow connection.
const downloadTimeout = 10 * time.Minute

func download(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}
