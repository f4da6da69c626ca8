package recovery

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestRecoveryOnS3(t *testing.T) {
	server := miniotest.Start(t)
	for _, variable := range miniotest.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	for _, damage := range []string{"missing", "corrupt", "outdated", "pack"} {
		t.Run(damage, func(t *testing.T) {
			w := runtest.SQLWorkspace(t, totalsJob)
			w.Remote = server.Bucket(damage)
			ctx, bucket := t.Context(), w.Store()
			w.Put("in/1.csv", "k,n\na,1\nb,2\n")
			w.Expect("run --until-idle", 0)
			w.Save("good")
			old, _, err := bucket.Get(ctx, "j/CURRENT")
			w.Check(err)
			w.Put("in/2.csv", "k,n\na,10\nc,20\n")
			w.Expect("run --until-idle", 0)
			w.Put("in/3.csv", "k,n\na,100\nb,200\n")

			from, rows := "from the backup of the manifest", 6
			switch damage {
			case "missing":
				w.Check(bucket.Delete(ctx, "j/CURRENT"))
			case "corrupt":
				w.Check(bucket.Put(ctx, "j/CURRENT", old[:len(old)/2]))
			case "outdated":
				w.Check(bucket.Put(ctx, "j/CURRENT", old))
			case "pack":
				var newest string
				for o, err := range bucket.List(ctx, "j/packs/") {
					w.Check(err)
					newest = max(newest, o.Key)
				}
				w.Check(bucket.Delete(ctx, newest))
				from, rows = "from savepoint good", 8 // the second file repeats
			}
			w.Expect("check", 2, "sabot recover")
			// The disk cache still has the lost pack. With it, the job would only warn.
			w.Expect("run --until-idle --cache-size 0", 1, "sabot recover")
			w.Expect("recover --yes", 0, from, "Recovered job j")
			w.Expect("run --until-idle", 0)
			wantTotals(w, "a=111", "b=202", "c=20")
			if got := w.Lines("out"); len(got) != rows {
				t.Errorf("got the rows %q, want %d", got, rows)
			}
			if report, err := checkpoint.Fsck(ctx, bucket, "j"); err != nil || !report.OK() {
				t.Errorf("fsck reports %+v, %v", report, err)
			}
		})
	}
}
