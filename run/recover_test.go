package run

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/view"
)

const (
	csvSource = `file: {url: DIR/in, columns: {n: int64}}`
	jsonSink  = `file: {url: DIR/out, format: jsonl}`
)

// damages are the ways in which a test damages a file.
var damages = map[string]func(path string) error{
	"deleted":   os.Remove,
	"truncated": func(path string) error { return os.Truncate(path, 10) },
	"overwritten": func(path string) error {
		body, err := os.ReadFile(path)
		for i := 0; i < len(body); i += 7 {
			body[i] ^= 0x10
		}
		return errors.Join(err, os.WriteFile(path, body, 0o644))
	},
}

func (w *workspace) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// objects returns the paths of the job's objects that match a pattern, or of all for "".
func (w *workspace) objects(pattern string) (paths []string) {
	w.check(filepath.WalkDir(w.dir+"/bucket/j", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.Contains(strings.TrimPrefix(path, w.dir), pattern) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// offline returns the editor of the job's savepoints.
func (w *workspace) offline() savepoint.Offline {
	bucket, err := bucketurl.Open(w.Context(), w.bucket())
	w.check(err)
	w.Cleanup(func() { bucket.Close() })
	return savepoint.Offline{Bucket: bucket, Job: "j", Clock: clock.Real()}
}

func (w *workspace) save(name string) { w.check(w.offline().Create(w.Context(), name, name)) }

// runOrRecover runs the job. If it stops, its error must lead to a recovery, after which it runs.
// Either way, no damage is left at the end. It returns what the recovery has printed, if one was needed.
func (w *workspace) runOrRecover() (said string) {
	w.Helper()
	_, err := Run(w.Context(), w.job(), Options{Bucket: w.dir + "/bucket", UntilIdle: true, Lanes: 2})
	if err != nil && !strings.Contains(err.Error(), "sabot recover") {
		w.Fatalf("the error does not name the remedy: %v", err)
	}
	// State that the job has not read may be damaged too.
	said = w.expect("recover --yes", 0)
	w.Logf("the job has ended with %v, and the recovery says: %s", err, said)
	if err != nil && !strings.Contains(said, "Recovered job j") {
		w.Fatalf("the job has stopped with %v, but the recovery says: %s", err, said)
	}
	if out := w.expect("run --until-idle", 0); strings.Contains(out, "damaged") {
		w.Fatalf("after the recovery, the job says: %s", out)
	}
	report, err := checkpoint.Fsck(w.Context(), w.offline().Bucket, "j")
	if err != nil || !report.OK() {
		w.Fatalf("after the recovery, fsck reports %+v, %v", report, err)
	}
	return said
}

// wantTotals checks the view totals, whose rows are given as "k=total".
func (w *workspace) wantTotals(want ...string) {
	w.Helper()
	v, err := view.Open(w.Context(), w.offline().Bucket, "j")
	w.check(err)
	defer v.Close()
	views, err := v.Materialized()
	w.check(err)
	var got []string
	for rows, err := range views[0].Scan(w.Context(), "k", "total") {
		w.check(err)
		for i := range int(rows.NumRows()) {
			got = append(got, rows.Column(0).ValueStr(i)+"="+rows.Column(1).ValueStr(i))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.Fatalf("got the totals %q, want %q", got, want)
	}
}

const totalsJob = `create table orders (k text, n bigint) with (connector = 'file', url = 'DIR/in/', format = 'csv', watch = '1s');
	create materialized view totals as select k, sum(n) total from orders group by k;
	create table copy with (connector = 'file', url = 'DIR/out/', format = 'jsonl');
	insert into copy select n from orders;`

// sqlWorkspace returns a workspace for a job in SQL, whose name is j.
func sqlWorkspace(t *testing.T, text string) *workspace {
	return &workspace{T: t, dir: t.TempDir(), text: text}
}

// savedTotals runs totalsJob over two files with a savepoint in between, and adds a third file.
func savedTotals(t *testing.T) *workspace {
	w := sqlWorkspace(t, totalsJob)
	w.put("in/1.csv", "k,n\na,1\nb,2\n")
	w.expect("run --until-idle --lanes 2", 0)
	w.save("good")
	w.put("in/2.csv", "k,n\na,10\nc,20\n")
	w.expect("run --until-idle --lanes 2", 0)
	w.put("in/3.csv", "k,n\na,100\nb,200\n")
	return w
}

// eachDamage calls test for each object that setup leaves in the bucket, damaged in each way.
func eachDamage(t *testing.T, setup func(*testing.T) *workspace, test func(w *workspace)) {
	t.Parallel() // it mostly waits for the retries of damaged objects
	for how, damage := range damages {
		for i, more := 0, true; more; i++ {
			t.Run(fmt.Sprint(how, "/", i), func(t *testing.T) {
				more = false
				w := setup(t)
				paths := w.objects("")
				more = i+1 < len(paths)
				path := paths[min(i, len(paths)-1)] // compactions vary the number of packs
				t.Log(path)
				w.check(damage(path))
				test(w)
			})
		}
	}
}

func TestEachDamagedObjectOfAFileJob(t *testing.T) {
	tier.Integration(t)
	eachDamage(t, savedTotals, func(w *workspace) {
		said := w.runOrRecover()
		w.wantTotals("a=111", "b=202", "c=20")
		got := w.lines("out")
		if strings.Contains(said, "may repeat") {
			got = slices.Compact(got)
		}
		if want := `{"n":100} {"n":10} {"n":1} {"n":200} {"n":20} {"n":2}`; strings.Join(got, " ") != want {
			w.Errorf("got the rows %q, want %s, after: %s", got, want, said)
		}
	})
}

// Nothing but BACKUP shows that a job without state has run.
func TestStatelessJobDoesNotStartOverUnasked(t *testing.T) {
	w := newWorkspace(t, `
sources: {in: {file: {url: DIR/in, columns: {n: int64}}}}
sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}`, map[string]string{"in/a.csv": "n\n1\n"})
	w.expect("run --until-idle", 0)
	w.check(os.Remove(w.dir + "/bucket/j/CURRENT"))
	const why = "j/CURRENT is missing"
	w.expect("run", 1, why, "sabot recover")
	w.expect("coordinator --listen 127.0.0.1:0", 1, why)
	w.expect("check", 2, why)
	w.expect("plan --diff", 3, why)
	if _, err := Invoke(t.Context(), w.job(), Options{Bucket: w.dir + "/bucket"}); sabot.KindOf(err) != sabot.Corrupt {
		t.Errorf("an invocation returns %v", err)
	}
	w.expect("recover", 2, "from the backup of the manifest", "add --yes")
	w.expect("run", 1, why)
	w.expect("recover --yes", 0)
	w.put("in/b.csv", "n\n2\n")
	w.expect("run --until-idle", 0)
	w.wantOutput(`{"n":1}`, `{"n":2}`)
}

func TestSavepointOutlivesTheManifest(t *testing.T) {
	for how, damage := range damages {
		t.Run(how, func(t *testing.T) {
			w := savedTotals(t)
			w.check(errors.Join(damage(w.dir+"/bucket/j/CURRENT"), os.Remove(w.dir+"/in/1.csv")))
			report, err := checkpoint.Fsck(t.Context(), w.offline().Bucket, "j")
			if err != nil || len(report.Bad) != 1 || report.Pins != 1 {
				t.Errorf("fsck reports %+v, %v, want one bad object and one savepoint", report, err)
			}
			_, _, err = w.offline().Restore(t.Context(), "good")
			w.check(err)
			w.expect("run --until-idle", 0)
			w.wantTotals("a=111", "b=202", "c=20")
		})
	}
}

func TestViewIsNotReadFromAReplacedPack(t *testing.T) {
	w := sqlWorkspace(t, totalsJob)
	for _, name := range []string{"1", "2", "3"} {
		w.put("in/"+name+".csv", "k,n\na,1\n")
		w.expect("run --until-idle --lanes 1", 0)
	}
	packs := w.objects("packs/")
	previous, err := os.ReadFile(packs[len(packs)-2])
	w.check(err)
	w.check(os.WriteFile(packs[len(packs)-1], previous, 0o644))

	v, err := view.Open(w.Context(), w.offline().Bucket, "j")
	w.check(err)
	defer v.Close()
	views, err := v.Materialized()
	w.check(err)
	for _, err = range views[0].Scan(w.Context(), "k", "total") {
	}
	if sabot.KindOf(err) != sabot.Corrupt || !strings.Contains(err.Error(), "replaced by another segment") {
		t.Errorf("the scan returns %v", err)
	}
}

func TestFreshStartWithoutAManifest(t *testing.T) {
	for _, lost := range [][]string{{"CURRENT"}, {"CURRENT", "BACKUP", "copies/"}} {
		w := savedTotals(t)
		for _, pattern := range lost {
			w.check(damages["truncated"](w.objects(pattern)[0]))
		}
		w.expect("run --until-idle --fresh", 2, "Add --yes")
		w.expect("run --until-idle --fresh --yes", 0)
		w.wantTotals("a=111", "b=202", "c=20")
		if got := w.lines("out"); len(got) != 6 {
			t.Errorf("without %s: got the rows %q, want each once", lost, got)
		}
	}
}

func TestDamagedSavepointIsNotRestored(t *testing.T) {
	for how, damage := range damages {
		t.Run(how, func(t *testing.T) {
			w := savedTotals(t)
			pack := w.objects("packs/")[0]
			w.check(damage(pack))
			_, _, err := w.offline().Restore(t.Context(), "good")
			text := fmt.Sprint(err)
			if !strings.Contains(text, filepath.Base(pack)) || !strings.Contains(text, "sabot recover") {
				t.Errorf("got %v, want an error that names the pack and the remedy", err)
			}
		})
	}
}

// A run that starts over keeps its published files, even if its input changes before its first checkpoint.
func TestRecoveryFromTheStartDeletesNoOutput(t *testing.T) {
	w := savedTotals(t)
	w.expect("recover --from-start --yes", 0, "all rows (4) are read again", "ALL rows in", "only start a new job")
	w.check(os.Remove(w.dir + "/in/1.csv"))
	w.expect("run --until-idle", 0)
	w.wantTotals("a=110", "b=200", "c=20")
	if got := w.lines("out"); len(got) != 8 {
		t.Errorf("got the rows %q, want the four earlier ones and four more", got)
	}
}

func TestRecoveryWaitsForTheJobToStop(t *testing.T) {
	w := savedTotals(t)
	w.check(os.Remove(w.dir + "/bucket/j/CURRENT"))
	bucket, err := bucketurl.Open(t.Context(), w.dir+"/bucket")
	w.check(err)
	defer bucket.Close()
	leader, err := objstore.LockerOf(bucket).Lead(t.Context(), checkpoint.NewPaths("j").Prefix(), time.Minute, false)
	w.check(err)
	w.expect("recover --yes", 1, "stop the job first")
	w.check(leader.Release())
	w.expect("recover --yes", 0)
}

func TestRecoveryReportsRowsThatCannotBeReadAgain(t *testing.T) {
	w := newWorkspace(t, `
sources: {in: {http: {listen: "127.0.0.1:0", columns: {n: int64}}}}
sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}`, nil)
	w.expect("run --until-idle", 0)
	w.check(os.Remove(w.dir + "/bucket/j/CURRENT"))
	w.expect("recover", 2, `Source "in": the rows since that checkpoint are LOST`)
}

func TestRecoveryRollsBackIceberg(t *testing.T) {
	tier.Integration(t)
	w := newWorkspace(t, `
sources: {in: {file: {url: DIR/in, columns: {n: int64}}}}
sinks: {out: {from: in, iceberg: {url: DIR/lake}}}`, map[string]string{"in/a.csv": "n\n1\n"})
	w.expect("run --until-idle", 0)
	w.save("good")
	w.put("in/b.csv", "n\n2\n")
	w.expect("run --until-idle", 0)
	w.check(errors.Join(os.Remove(w.dir+"/bucket/j/CURRENT"), os.Remove(w.dir+"/bucket/j/BACKUP")))
	w.expect("recover --yes", 0, "so none repeats")
	w.expect("run --until-idle", 0)

	w.text = "job: reader\nsources: {in: {iceberg: {url: DIR/lake}}}\nsinks: {out: {from: in, " + jsonSink + "}}"
	w.expect("run", 0)
	w.wantOutput(`{"n":1}`, `{"n":2}`)
}

// The archive lists the files that were read. Without it, they would be read twice.
func TestRecoveryOfADamagedSplitArchive(t *testing.T) {
	tier.Integration(t)
	for how, damage := range damages {
		t.Run(how, func(t *testing.T) {
			w := sqlWorkspace(t, totalsJob)
			const files = 600
			for i := range files {
				w.put(fmt.Sprintf("in/%03d.csv", i), "k,n\na,1\n")
			}
			w.expect("run --until-idle", 0)
			w.expect("run --until-idle", 0)
			manifest, _, err := checkpoint.Store{Bucket: w.offline().Bucket, Paths: checkpoint.NewPaths("j")}.Read(t.Context())
			w.check(err)
			archive := manifest.Sources[0].Archive
			if archive == nil {
				t.Fatal("the source has no archive")
			}
			w.check(damage(w.dir + "/bucket/" + manifest.Objects[archive.Ids.Object].Key))
			w.runOrRecover()
			w.wantTotals(fmt.Sprint("a=", files))
		})
	}
}

// The workers start before the coordinator, and so read the manifest of the recovery. The clone was
// made after the savepoint, so no copy has its pin.
func TestRecoveryOfACluster(t *testing.T) {
	tier.Integration(t)
	for _, fromStart := range []bool{false, true} {
		l := newLedger(t)
		c, s := withSavepoint(t, l)
		err := errors.Join(c.bucket.Delete(c.ctx, s.Paths.Current()), c.bucket.Delete(c.ctx, s.Paths.Backup()))
		offline := savepoint.Offline{Bucket: c.bucket, Job: "meters", Clock: clock.Real()}
		d, diagnoseErr := offline.Diagnose(c.ctx, fromStart)
		if err := errors.Join(err, diagnoseErr); err != nil {
			t.Fatal(err)
		}
		_, repeated, err := d.Next(clock.Real().Now())
		if err := errors.Join(err, offline.Recover(c.ctx, d)); err != nil {
			t.Fatal(err)
		}
		repeated.Run = d.Manifest.Run // after a start over, all of its outputs repeat
		l.forget(repeated)
		c.opt.Rate = 0
		c.worker("worker-0")
		c.worker("worker-1")
		co := c.coordinator()
		<-co.ended
		if co.err != nil || !co.res.Finished {
			t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
		}
		c.wg.Wait()
		l.check()
		if report, err := checkpoint.Fsck(c.ctx, c.bucket, "copy"); err != nil || !report.OK() {
			t.Errorf("the clone has lost objects: %+v, %v", report, err)
		}
	}
}
