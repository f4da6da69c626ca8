package views_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	. "github.com/sabot-stream/sabot/view"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func encoded(p pair) []byte {
	c, err := structs.NewCodec(reflect.TypeFor[pair]())
	if err != nil {
		panic(err)
	}
	return c.Append(nil, reflect.ValueOf(&p).Elem())
}

// hashOf returns the hash of a row's key, by which the rows of a table are ordered.
func hashOf(t *testing.T, of Table, r Row) uint32 {
	t.Helper()
	encoder, err := rowkey.NewEncoder(of.Key)
	if err != nil {
		t.Fatal(err)
	}
	var key rowkey.Column
	encoder.Encode(r.Record().Columns()[:len(of.Key)], 1, &key)
	return rowkey.Hash32(rowkey.HashOf(key.At(0)))
}

// scanned returns all rows of a table as sorted text, after checking their order.
func scanned(t *testing.T, v *View, name string) (lines []string, err error) {
	t.Helper()
	meta, err := v.Table(name)
	if err != nil {
		return nil, err
	}
	last := uint32(0)
	for r, err := range v.Scan(t.Context(), name) {
		if err != nil {
			return nil, err
		}
		h := hashOf(t, meta, r)
		if h < last {
			t.Fatalf("table %s: a row of hash %08x comes after one of %08x", name, h, last)
		}
		last = h
		lines = append(lines, line(r.Schema(), r.Values()))
	}
	slices.Sort(lines)
	return lines, nil
}

// got returns the rows that GetAll returns for the keys of rows, as sorted text.
func got(t *testing.T, v *View, table string, rows []reading) (lines []string, err error) {
	t.Helper()
	seen := map[string]bool{}
	var keys [][]any
	for _, e := range rows {
		key := []any{e.User}
		if table != "hops" {
			key = append(key, any(nil))
			if e.Region != nil {
				key[1] = *e.Region
			}
		}
		if id := keyText(e); !seen[id] && (table != "hops" || !seen[e.User]) {
			seen[id], seen[e.User] = true, true
			keys = append(keys, key)
		}
	}
	of, err := v.GetAll(t.Context(), table, keys...)
	for _, rows := range of {
		for _, r := range rows {
			lines = append(lines, line(r.Schema(), r.Values()))
		}
	}
	slices.Sort(lines)
	return lines, err
}

// agrees compares a view with the model, and reports whether the view is stale instead.
func agrees(t *testing.T, all []reading, v *View) (stale bool) {
	t.Helper()
	for table, want := range model(all, v) {
		lines, err := scanned(t, v, table)
		if errors.Is(err, ErrStale) {
			return true
		}
		if diff := cmp.Diff(want, lines); err != nil || diff != "" {
			t.Fatalf("scan of %s at checkpoint %d, %d rows read: %v (-want +got):\n%s", table, v.Epoch(),
				checkpoint.RowsRead(v.Manifest()), err, diff)
		}
		lines, err = got(t, v, table, all)
		if errors.Is(err, ErrStale) {
			return true
		}
		if diff := cmp.Diff(want, lines); err != nil || diff != "" {
			t.Fatalf("keys of %s at checkpoint %d, %d rows read: %v (-want +got):\n%s", table, v.Epoch(),
				checkpoint.RowsRead(v.Manifest()), err, diff)
		}
	}
	return false
}

// Views show exactly the rows that a job has read, whether they are opened, refreshed or moved back
// while the job runs, stops, changes its partitions and ends.
func TestAgainstBruteForce(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, 3000)
	r.opt.Rate = 2000 // so that there are enough checkpoints for compactions
	r.until(400, nil)
	r.savepoint("early")
	r.until(450, nil)
	held := r.view()
	if agrees(t, r.rows, held) {
		t.Fatal("the view of a stopped job's newest checkpoint is stale")
	}

	looked, stale := 0, 0
	r.until(1500, func() {
		if agrees(t, r.rows, r.view()) {
			stale++
		}
		looked++
	})
	t.Logf("%d looks at a job that ran, %d of them stale", looked, stale)
	t.Logf("a view from before the compactions misses %d objects; stale: %v", gone(r, held), agrees(t, r.rows, held))
	if err := held.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := checkpoint.RowsRead(held.Manifest()); n != 1500 {
		t.Fatalf("the refreshed view has read %d rows, want 1500", n)
	}
	agrees(t, r.rows, held)

	early, err := held.AtSavepoint(t.Context(), "early")
	if err != nil {
		t.Fatal(err)
	}
	if n := checkpoint.RowsRead(early.Manifest()); n != 400 || agrees(t, r.rows, early) {
		t.Fatalf("the savepoint has read %d rows, want 400, or is stale", n)
	}
	retained := 0
	for _, p := range r.manifest().Pins {
		if p.Kind == pb.PinKind_RETAINED && p.Written {
			old, err := held.At(t.Context(), p.Epoch)
			if err != nil {
				t.Fatal(err)
			}
			if old.Epoch() != p.Epoch || agrees(t, r.rows, old) {
				t.Fatalf("the view of retained checkpoint %d shows checkpoint %d, or is stale", p.Epoch, old.Epoch())
			}
			retained++
		}
	}
	if retained == 0 {
		t.Error("the job has no retained checkpoint")
	}

	for _, n := range []int{3, 16} {
		r.repartition(n)
		if agrees(t, r.rows, r.view()) {
			t.Fatalf("the view is stale with %d partitions", n)
		}
		r.until(int(checkpoint.RowsRead(r.manifest()))+500, nil)
		if agrees(t, r.rows, r.view()) {
			t.Fatalf("the view is stale after the job has resumed with %d partitions", n)
		}
	}
	r.end()
	v := r.view()
	if agrees(t, r.rows, v) {
		t.Fatal("stale at the end")
	}
	if lines, _ := scanned(t, v, "all"); len(lines) == 0 {
		t.Error("the table of values is empty after the end, so nothing was compared")
	}
	if agrees(t, r.rows, early) {
		t.Error("the savepoint is stale")
	}
}

// gone returns the number of objects that a view needs and the job has deleted.
func gone(r *rig, v *View) (n int) {
	for _, o := range v.Manifest().Objects {
		if _, _, err := r.bucket.Get(r.t.Context(), o.Key); err != nil {
			n++
		}
	}
	return n
}

// A view whose checkpoint is no longer kept returns ErrStale once it needs a deleted object, and
// works again after a refresh. With Follow it refreshes automatically.
func TestStale(t *testing.T) {
	r := newRig(t, 2000)
	r.opt.Retain = -1
	r.until(300, nil)
	v, following := r.view(), r.view(Follow())
	r.opt.Fresh = true // makes all objects garbage at once
	r.until(500, nil)
	if gone(r, v) == 0 {
		t.Fatal("the job has not deleted any object that the view needs")
	}
	if !agrees(t, r.rows, v) {
		t.Fatal("the view is not stale although its objects are deleted")
	}
	_, err := got(t, v, "all", r.rows)
	if !errors.Is(err, ErrStale) || base.KindOf(err) != base.Retry {
		t.Errorf("Get says %v, of kind %s", err, base.KindOf(err))
	}
	lines, err := got(t, following, "all", r.rows)
	if want := model(r.rows, r.view())["all"]; err != nil || !slices.Equal(lines, want) {
		t.Errorf("the view with Follow returned %d rows and error %v, want %d rows", len(lines), err, len(want))
	}
	if err := v.Refresh(t.Context()); err != nil || agrees(t, r.rows, v) {
		t.Errorf("Refresh returned %v, or the view is still stale", err)
	}
}

// readOnly is a bucket that refuses writes.
type readOnly struct {
	objstore.Bucket
	t *testing.T
}

func (b readOnly) Put(_ context.Context, key string, _ []byte) error {
	b.t.Errorf("%s is written", key)
	return nil
}

func (b readOnly) PutIf(_ context.Context, key string, _ []byte, _ objstore.Version) (objstore.Version, error) {
	b.t.Errorf("%s is written", key)
	return "", nil
}

func (b readOnly) Delete(_ context.Context, key string) error {
	b.t.Errorf("%s is deleted", key)
	return nil
}

// A view writes nothing. Its errors name the missing job, table or object.
func TestErrors(t *testing.T) {
	r := newRig(t, 300)
	bucket := readOnly{r.bucket, t}
	if _, err := Open(t.Context(), bucket, "seen"); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("a missing job: %v", err)
	}
	if _, err := Open(t.Context(), bucket, "../seen"); base.KindOf(err) != base.Invalid {
		t.Errorf("an invalid name of a job: %v", err)
	}
	r.until(200, nil)
	v, err := Open(t.Context(), bucket, "seen")
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	agrees(t, r.rows, v)
	names := []string{}
	for _, x := range v.Tables() {
		names = append(names, x.Name+" "+x.Kind+" "+x.Operator)
	}
	want := []string{"all.words entries all", "all.floats entries all", "all.list entries all",
		"all.lately entries all", "all.timers timers all", "all.ticks timers all", "all values all", "hops window hops"}
	if diff := cmp.Diff(want, names, cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
	for what, c := range map[string]struct {
		table string
		key   []any
		want  string
	}{
		"table": {"al.words", []any{"user 1", nil}, `job seen has no table "al.words" among ["`},
		"near":  {"al.words", []any{"user 1", nil}, `(did you mean "all.words"?)`},
		"short": {"all.words", []any{"user 1"},
			`key of table "all.words": has 1 values, want user text, region bigint, and optionally entry text`},
		"type": {"all.words", []any{"user 1", "x"},
			`key of table "all.words": column "region": x (string) is not of type bigint`},
	} {
		if _, err := v.Get(t.Context(), c.table, c.key...); base.KindOf(err) != base.Invalid ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", what, err, c.want)
		}
	}
	for _, err := range v.Scan(t.Context(), "none") {
		if base.KindOf(err) != base.Invalid {
			t.Errorf("a scan of a missing table: %v", err)
		}
	}
	if _, err := v.At(t.Context(), 1<<40); base.KindOf(err) != base.Invalid ||
		!strings.Contains(err.Error(), "does not keep checkpoint 1099511627776; it keeps ") {
		t.Errorf("a checkpoint that is not kept: %v", err)
	}
	if now, err := v.At(t.Context(), v.Epoch()); err != nil || agrees(t, r.rows, now) {
		t.Errorf("the newest checkpoint by its number: %v", err)
	}
	for _, o := range v.Manifest().Objects {
		if err := r.bucket.Delete(t.Context(), o.Key); err != nil {
			t.Fatal(err)
		}
	}
	lost, err := Open(t.Context(), bucket, "seen")
	if err != nil {
		t.Fatal(err)
	}
	defer lost.Close()
	if _, err := got(t, lost, "all", r.rows); base.KindOf(err) != base.Corrupt || errors.Is(err, ErrStale) ||
		errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("an object of the newest checkpoint is missing: %v", err)
	}
}

// A value for Table.More after the key selects some of the key's rows. GetAll returns no rows for
// keys without state, and the same rows for each duplicate of a key.
func TestPartOfKey(t *testing.T) {
	r := newRig(t, 300)
	r.until(200, nil)
	v := r.view()
	for table, of := range map[string]string{"all.words": "entry", "all.floats": "entry", "all.list": "number",
		"all.timers": "at", "all.ticks": "at", "hops": "window_end"} {
		parts := 0
		for row, err := range v.Scan(t.Context(), table) {
			if err != nil {
				t.Fatal(err)
			}
			meta, _ := v.Table(table)
			key := row.Values()[:len(meta.Key)]
			rows, err := v.GetAll(t.Context(), table, append(slices.Clone(key), row.Value(of)), key,
				append(slices.Clone(key), row.Value(of)), append([]any{"nobody"}, key[1:]...))
			if err != nil {
				t.Fatal(err)
			}
			text := func(rows []Row) (lines []string) {
				for _, r := range rows {
					lines = append(lines, line(r.Schema(), r.Values()))
				}
				return lines
			}
			one := text(rows[0])
			if !slices.Contains(one, line(row.Schema(), row.Values())) || !slices.Equal(one, text(rows[2])) ||
				len(rows[3]) != 0 {
				t.Fatalf("%s: %v has %v, then %v, and a key without state has %d rows", table, row.Values(), one, text(rows[2]),
					len(rows[3]))
			}
			for _, x := range rows[1] {
				same := fmt.Sprint(x.Value(of)) == fmt.Sprint(row.Value(of))
				if same != slices.Contains(one, line(x.Schema(), x.Values())) {
					t.Fatalf("%s: of %v, %v has %v", table, text(rows[1]), row.Value(of), one)
				}
			}
			if rec := RecordOf(rows[1]); int(rec.NumRows()) != len(rows[1]) ||
				!array.RecordEqual(rec.NewSlice(0, 1), rows[1][0].Record()) {
				t.Fatalf("%s: the record of %v has %d rows", table, text(rows[1]), rec.NumRows())
			}
			parts++
		}
		if parts == 0 {
			t.Errorf("%s is empty: a comparison with nothing shows nothing", table)
		}
	}
}
