package systems

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestSQLJobExplainsARenamedColumn(t *testing.T) {
	tier.Integration(t)
	dir, bucket := t.TempDir(), mem.New()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func(name, text string) error {
		_, err := run.Run(t.Context(), sqljob.Parse(name, strings.ReplaceAll(text, "DIR", dir), nil, all.Connectors()...),
			run.Options{Store: bucket, UntilIdle: true, Log: slog.New(slog.DiscardHandler)})
		return err
	}
	check(os.WriteFile(dir+"/in.csv", []byte("cents\n1\n"), 0o600))
	check(start("filler.sql", `create table t with (connector = 'iceberg', url = 'DIR/lake');
		insert into t select cents from 'DIR/in.csv'`))
	const reader = `create table t with (connector = 'iceberg', url = 'DIR/lake', watch = '1s');
		create table o with (connector = 'iceberg', url = 'DIR/copy');
		insert into o select %s as cents from t`
	check(start("reader.sql", fmt.Sprintf(reader, "cents")))

	versions, err := filepath.Glob(dir + "/lake/metadata/v*.metadata.json")
	check(err)
	latest, err := os.ReadFile(fmt.Sprintf("%s/lake/metadata/v%d.metadata.json", dir, len(versions)))
	check(err)
	check(os.WriteFile(fmt.Sprintf("%s/lake/metadata/v%d.metadata.json", dir, len(versions)+1),
		[]byte(strings.ReplaceAll(string(latest), `"cents"`, `"amount"`)), 0o600))
	err = start("reader.sql", fmt.Sprintf(reader, "amount"))
	if err == nil || !strings.Contains(err.Error(), `to "amount", which the job still knows as "cents"`) {
		t.Fatalf("got the error %v, want the job's name of the column", err)
	}
	check(start("reader.sql", fmt.Sprintf(reader, "cents")))
}
