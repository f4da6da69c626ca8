package file_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// shelf is a bucket that counts the objects of its listings.
type shelf struct {
	objstore.Bucket
	listed int
}

func (s *shelf) Close() error { return nil } // it outlives the sources

// known returns a context in which shelf: is the scheme of this bucket.
func (s *shelf) known(ctx context.Context) context.Context {
	open := func(context.Context, objstore.Location) (objstore.Bucket, error) { return s, nil }
	return bucketurl.With(ctx, objstore.Scheme{Name: "shelf", Open: open})
}

// ListFrom implements objstore.FromLister.
func (s *shelf) ListFrom(ctx context.Context, prefix, from string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		for o, err := range objstore.ListFrom(ctx, s.Bucket, prefix, from) {
			s.listed++
			if !yield(o, err) {
				return
			}
		}
	}
}

// reading plays the engine for a source whose files stay.
type reading struct {
	t       *testing.T
	ctx     context.Context
	source  file.Source
	known   []connectors.Split
	archive []connectors.Split
	seen    []string // new files, in the order in which they were found
}

// sorted returns splits as the engine passes an archive.
func sorted(splits []connectors.Split) iter.Seq2[connectors.Split, error] {
	slices.SortFunc(splits, func(a, b connectors.Split) int { return cmp.Compare(a.ID, b.ID) })
	return func(yield func(connectors.Split, error) bool) {
		for _, s := range splits {
			if !yield(s, nil) {
				return
			}
		}
	}
}

func (r *reading) look() connectors.Discovery {
	r.t.Helper()
	d, err := r.source.Discover(r.ctx, knowing(r.known, sorted(r.archive)))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, s := range d.Splits {
		if !slices.ContainsFunc(r.known, func(k connectors.Split) bool { return k.ID == s.ID }) {
			r.seen = append(r.seen, string(s.ID))
		}
	}
	for _, k := range r.known {
		if !k.Ended && !slices.ContainsFunc(d.Splits, func(s connectors.Split) bool { return k.ID == s.ID }) {
			r.t.Errorf("%s has not been read, but is reported as missing", k.ID)
		}
	}
	r.known = d.Splits
	r.archive = slices.DeleteFunc(r.archive, func(s connectors.Split) bool { return slices.Contains(d.Gone, s.ID) })
	return d
}

// read ends some of the files, and sometimes archives the finished files.
func (r *reading) read(rng *rand.Rand) {
	for i := range r.known {
		r.known[i].Ended = r.known[i].Ended || rng.IntN(3) > 0
	}
	if rng.IntN(4) > 0 {
		return
	}
	r.known = slices.DeleteFunc(r.known, func(k connectors.Split) bool {
		if k.Ended {
			r.archive = append(r.archive, k)
		}
		return k.Ended
	})
}

// Each file is found once, in both orders, on disks and in buckets, while others are deleted.
// Folder names and file names interleave in sort order.
func TestOrders(t *testing.T) {
	tier.Integration(t)
	for _, order := range []file.Order{file.ByTime, file.ByName} {
		for _, remote := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/remote %v", order, remote), func(t *testing.T) {
				dir, b := t.TempDir(), &shelf{Bucket: mem.New()}
				r := &reading{t: t, ctx: t.Context(), source: file.Source{URL: dir, Watch: time.Second, Order: order}}
				root := dir + "/"
				if remote {
					root, r.source.URL = "shelf://b/in/", "shelf://b/in/"
					r.ctx = b.known(r.ctx)
				}
				rng := rand.New(rand.NewPCG(5, 3))
				begun := time.Now().Add(-time.Hour)
				var want []string
				for i := range 300 {
					name := fmt.Sprintf("%04d%s", i, []string{".csv", "/a.csv", "-x.csv", "0=1/_b=2/c.csv"}[i%4])
					want = append(want, root+name)
					if remote {
						if err := b.Put(r.ctx, "in/"+name, []byte("n\n1\n")); err != nil {
							t.Fatal(err)
						}
					} else {
						place(t, dir, name, []byte("n\n1\n"))
						written := begun.Add(time.Duration(i) * time.Second) // long ago, so that no look waits
						if err := os.Chtimes(filepath.Join(dir, name), written, written); err != nil {
							t.Fatal(err)
						}
					}
					if rng.IntN(3) == 0 {
						r.look()
						r.read(rng)
					}
					if k := rng.IntN(len(want)); rng.IntN(4) == 0 && !slices.ContainsFunc(r.known, func(s connectors.Split) bool {
						return string(s.ID) == want[k] && !s.Ended
					}) && slices.Contains(r.seen, want[k]) {
						_ = os.Remove(want[k])
						_ = b.Delete(r.ctx, "in/"+want[k][len(root):])
					}
				}
				r.look()
				slices.Sort(want)
				slices.Sort(r.seen)
				if !slices.Equal(r.seen, want) {
					t.Errorf("found %d files, want each of %d once", len(r.seen), len(want))
				}
			})
		}
	}
}

// Files are read in write order or in name order.
func TestOrderOfNewFiles(t *testing.T) {
	dir := t.TempDir()
	for i, name := range []string{"c.csv", "a.csv", "b.csv"} {
		place(t, dir, name, []byte("n\n1\n"))
		at := time.Unix(1_700_000_000+int64(i), 0)
		if err := os.Chtimes(filepath.Join(dir, name), at, at); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{".a.csv", "_b.csv", "notes.txt", "_temporary/d.csv", ".git/e.csv", "f.csv.tmp"} {
		place(t, dir, name, []byte("n\n1\n")) // not input
	}
	for order, want := range map[file.Order]string{file.ByTime: "[c.csv a.csv b.csv]", file.ByName: "[a.csv b.csv c.csv]"} {
		_, splits, err := file.Source{URL: dir, Watch: time.Second, Order: order}.Describe(t.Context(),
			connectors.DescribeRequest{})
		var names []string
		for _, s := range splits {
			names = append(names, filepath.Base(string(s.ID)))
		}
		if fmt.Sprint(names) != want {
			t.Errorf("by %s: %v, %v; want %s", order, names, err, want)
		}
	}
}

// A look takes a part of many new files, and the rest when that has been read.
func TestManyNewFiles(t *testing.T) {
	tier.Integration(t)
	b := &shelf{Bucket: mem.New()}
	ctx := b.known(t.Context())
	const n = 25_000
	for i := range n {
		if err := b.Put(ctx, fmt.Sprintf("in/%05d.csv", i), []byte("n\n1\n")); err != nil {
			t.Fatal(err)
		}
	}
	for _, order := range []file.Order{file.ByTime, file.ByName} {
		found := 0
		var archive []connectors.Split
		for more := true; more; {
			d, err := file.Source{URL: "shelf://b/in/", Watch: time.Second, Order: order}.Discover(ctx,
				knowing(nil, sorted(archive)))
			if err != nil || len(d.Splits) > 10_001 {
				t.Fatalf("by %s: a look returned %d files, %v", order, len(d.Splits), err)
			}
			more = d.More
			for _, s := range d.Splits {
				if !s.Ended {
					found++
				}
				s.Ended = true
				archive = append(archive, s)
			}
		}
		if found != n {
			t.Errorf("by %s: found %d files, want %d", order, found, n)
		}
	}
}

// By name, most polls of a large bucket list only its end. The others find files that sort earlier.
func TestPollsByName(t *testing.T) {
	b, now := &shelf{Bucket: mem.New()}, time.Now()
	ctx := b.known(t.Context())
	put := func(name string) {
		if err := b.Put(ctx, "in/"+name+".csv", []byte("n\n"+name+"\n")); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 1200 {
		put(strconv.Itoa(1000 + i))
	}
	var shared connectors.SharedClients
	var archive []connectors.Split
	poll := func(starting bool) int {
		req := knowing(nil, sorted(archive))
		req.SharedClient, req.Now, req.Starting = shared.Of("in"), func() time.Time { return now }, starting
		b.listed = 0
		d, err := file.Source{URL: "shelf://b/in/", Watch: time.Second, Order: file.ByName}.
			Discover(ctx, req)
		if err != nil || len(d.Gone) > 0 {
			t.Fatalf("the poll forgot %v: %v", d.Gone, err)
		}
		for _, s := range d.Splits {
			s.Ended = true
			archive = append(archive, s)
		}
		return len(d.Splits)
	}
	poll(true)
	poll(false)
	put("9")
	put("0")
	if n := poll(false); n != 1 || b.listed > 3 {
		t.Errorf("a poll listed %d objects and found %d files, want at most 3 and 1", b.listed, n)
	}
	now = now.Add(5 * time.Minute)
	if poll(false) != 1 {
		t.Error("a file that sorts earlier was not found after five minutes")
	}
	put("00")
	if poll(true) != 1 {
		t.Error("a file that sorts earlier was not found at the next start")
	}
}
