package sqljob

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestLoad(t *testing.T) {
	t.Chdir(t.TempDir())
	text := []byte("create materialized view v as select * from 'in.csv'")
	t.Setenv("SHOP", string(text))
	bucket := mem.New()
	err := errors.Join(os.WriteFile("Shop.sql", text, 0o600), bucket.Put(t.Context(), "jobs/shop.sql", text))
	if err != nil {
		t.Fatal(err)
	}
	open := func(context.Context, objstore.Location) (objstore.Bucket, error) { return bucket, nil }
	schemes := []objstore.Scheme{{Name: "test", Params: []string{"endpoint"}, Open: open}}

	for _, file := range []string{"Shop.sql", "env:SHOP", "test://b/jobs/shop.sql?endpoint=http://10.0.0.1:9000"} {
		job := Load(file, nil, schemes)
		if _, err := job.Plan(); err != nil || job.Name() != "shop" {
			t.Errorf("%s: got the job %q and the error %v, want the job shop", file, job.Name(), err)
		}
	}
	for file, want := range map[string]string{
		"missing.sql":                  "read the job file",
		"shop.yaml":                    "job files are SQL",
		"SHOP.YML":                     "job files are SQL",
		"test://b/shop.yaml?region=eu": "job files are SQL",
	} {
		_, err := Load(file, nil, schemes).Plan()
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want one with %q", file, err, want)
		}
	}
}
