// Command package builds a deployment zip for Lambda's provided.al2023 runtime, in any module:
//
//	go run github.com/sabot-stream/sabot/lambda/package .
//
// The default package is lambda/bootstrap, which runs job files.
package main

import (
	"archive/zip"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const defaultPackage = "github.com/sabot-stream/sabot/lambda/bootstrap"

// maxZipBytes is Lambda's limit for direct uploads.
const maxZipBytes = 50 << 20

func main() {
	var p archive
	flag.StringVar(&p.arch, "arch", "arm64", "CPU architecture: arm64, which the Terraform module expects, or amd64")
	flag.StringVar(&p.to, "o", "", "zip `file` to write (default bin/lambda/NAME.zip)")
	files := flag.String("files", "", "additional `files` to include, such as a job file, separated by spaces")
	flag.Parse()
	p.program, p.files = flag.Arg(0), strings.Fields(*files)
	size, err := p.write()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
	fmt.Printf("%s: %.1f MB for linux/%s\n", p.to, float64(size)/1e6, p.arch)
}

// archive describes the zip file to build.
type archive struct {
	program string // Go package
	arch    string
	files   []string
	to      string
}

// write builds the program and packs it. It returns the size of the zip file.
func (p *archive) write() (size int64, err error) {
	if p.arch != "amd64" && p.arch != "arm64" {
		return 0, fmt.Errorf("unsupported architecture %q: use -arch arm64 or amd64", p.arch)
	}
	if p.to == "" {
		name, err := p.name()
		if err != nil {
			return 0, err
		}
		p.to = filepath.Join("bin", "lambda", name+".zip")
	}
	dir, err := os.MkdirTemp("", "lambda")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	bootstrap := filepath.Join(dir, "bootstrap")
	if err := p.build(bootstrap); err != nil {
		return 0, err
	}
	if err := os.MkdirAll(filepath.Dir(p.to), 0o755); err != nil {
		return 0, err
	}
	if size, err = pack(p.to, p.arch, append([]string{bootstrap}, p.files...)); err != nil {
		return 0, fmt.Errorf("write %s: %w", p.to, err)
	}
	if size > maxZipBytes {
		return 0, fmt.Errorf("%s is %d MB, but Lambda's limit is %d MB: deploy it as a container image",
			p.to, size>>20, maxZipBytes>>20)
	}
	return size, nil
}

// name derives the zip file's name from the package directory.
func (p *archive) name() (string, error) {
	if p.program == "" {
		return "sabot", nil
	}
	path, err := filepath.Abs(p.program)
	return filepath.Base(path), err
}

func (p *archive) build(to string) error {
	// These flags match Sabot's Makefile. The tags omit large libraries that jobs do not use.
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-s",
		"-tags=disable_grpc_modules,lambda.norpc", "-o", to, cmp.Or(p.program, defaultPackage))
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+p.arch)
	cmd.Stderr = os.Stderr
	fmt.Fprintf(os.Stderr, "Compiling for linux/%s. The first build takes several minutes.\n", p.arch)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build %s: %w", cmp.Or(p.program, defaultPackage), err)
	}
	return nil
}

// pack writes a flat, reproducible zip file, so that Terraform redeploys only changed functions.
func pack(to, arch string, files []string) (size int64, err error) {
	out, err := os.Create(to)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	z := zip.NewWriter(out)
	// Terraform cannot unpack the program, but it can read the name of the first entry.
	if _, err := z.Create("cpu-" + arch); err != nil {
		return 0, err
	}
	for _, name := range files {
		if err := add(z, name); err != nil {
			return 0, err
		}
	}
	if err := z.Close(); err != nil {
		return 0, err
	}
	return out.Seek(0, io.SeekEnd)
}

func add(z *zip.Writer, name string) error {
	in, err := os.Open(name)
	if err != nil {
		return err
	}
	defer in.Close()
	h := &zip.FileHeader{Name: filepath.Base(name), Method: zip.Deflate}
	h.SetMode(0o755) // the function runs as another user
	w, err := z.CreateHeader(h)
	if err == nil {
		_, err = io.Copy(w, in)
	}
	return err
}
