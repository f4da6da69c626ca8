package sqlcmd

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
)

type remoteBucket struct{ objstore.Bucket }

func (remoteBucket) Limits() objstore.Limits { return objstore.Limits{Remote: true} }

func TestRemediesForAnUnusableCache(t *testing.T) {
	for _, test := range []struct {
		dir, size      string
		warns, hasDisk bool
	}{
		{dir: os.DevNull, size: "auto", warns: true},
		{dir: os.DevNull, size: "0"},
		{dir: t.TempDir(), size: "64MiB", hasDisk: true},
	} {
		size, err := Flags{CacheSize: test.size}.cacheLimit()
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		opt := session.Options{Bucket: remoteBucket{}, Log: slog.New(slog.NewTextHandler(&log, nil))}
		openDisk(&opt, "s3://shop", test.dir, size)()
		if strings.Contains(log.String(), "--cache-dir") != test.warns || (opt.Disk != nil) != test.hasDisk {
			t.Errorf("%+v: got a cache: %t, and the log %q", test, opt.Disk != nil, log.String())
		}
	}
}
