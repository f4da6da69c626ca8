package terraform

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	miniocreds "github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/objstore/s3"
)

func TestDestroyWaitsForTheRemoval(t *testing.T) {
	w := newWorkspace(t)
	if err := os.Mkdir(filepath.Join(w.dir, "root"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.write("root/main.tf", `
		provider "aws" {}
		resource "aws_s3_bucket" "state" { bucket = "state" }
		resource "terraform_data" "function" { input = module.removal.job }
		module "removal" {
			source   = "../modules/removal"
			bucket   = aws_s3_bucket.state.bucket
			prefix   = "jobs"
			job      = "j"
			protects = [terraform_data.function.id]
		}`)
	w.apply("root", "-target=terraform_data.function") // like an apply that fails after the job has started
	out, err := w.run("root", "destroy", "-auto-approve")
	if err == nil || !strings.Contains(out, "sabot rm j") {
		t.Fatalf("destroy must refuse after a partial apply, but returns %v:\n%s", err, out)
	}

	w.apply("root")
	out, err = w.run("root", "destroy", "-auto-approve")
	if err == nil || !strings.Contains(out, "sabot rm j --bucket s3://state/jobs") || strings.Contains(out, "Destruction complete") {
		t.Fatalf("destroy must refuse before it deletes anything, but returns %v:\n%s", err, out)
	}

	folder, err := s3.Open(s3.Options{Bucket: "state", Prefix: "jobs/j", Endpoint: w.aws.url, PathStyle: true,
		Credentials: miniocreds.NewStaticV4("admin", "admin", "")})
	if err != nil {
		t.Fatal(err)
	}
	defer folder.Close()
	if err := folder.Put(t.Context(), "REQUESTS", []byte(`[{"number": 1, "id": "a", "remove": true}]`)); err != nil {
		t.Fatal(err)
	}
	w.must("root", "plan", "-detailed-exitcode") // An apply must not overwrite the request.
	if err := folder.Delete(t.Context(), "DEPLOYED"); err != nil {
		t.Fatal(err)
	}
	w.must("root", "destroy", "-auto-approve")
}
