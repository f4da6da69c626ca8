package release

import (
	"archive/zip"
	"bytes"
	"fmt"

	"github.com/sabot-stream/sabot/deploy/internal/files"
)

// maxLambdaBytes is Lambda's limit for direct uploads.
const maxLambdaBytes = 50 << 20

// lambdaPackage returns a zip file with the same layout as those of lambda/package. The sabot program
// serves invocations when Lambda starts it.
func lambdaPackage(arch string, executable []byte, legal []files.File) ([]byte, error) {
	content := []files.File{
		{Path: "cpu-" + arch, Mode: 0o644}, // The Terraform module reads the name of the first entry.
		{Path: "bootstrap", Mode: 0o755, Body: executable},
	}
	var archive bytes.Buffer
	z := zip.NewWriter(&archive)
	for _, f := range append(content, legal...) {
		header := &zip.FileHeader{Name: f.Path, Method: zip.Deflate}
		header.SetMode(f.Mode)
		w, err := z.CreateHeader(header)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(f.Body); err != nil {
			return nil, err
		}
	}
	if err := z.Close(); err != nil {
		return nil, err
	}
	if archive.Len() > maxLambdaBytes {
		return nil, fmt.Errorf("the package for Lambda is %d bytes, but the limit is %d", archive.Len(), maxLambdaBytes)
	}
	return archive.Bytes(), nil
}
