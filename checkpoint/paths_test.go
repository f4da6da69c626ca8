package checkpoint

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestCheckName(t *testing.T) {
	for _, name := range []string{"a", "0", "flights", "my-job_2.v1", "a..b", strings.Repeat("x", maxName)} {
		if err := CheckName(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{
		"", ".", "..", "-a", "_a", ".a", "A", "a/b", "a b", "a\\b", "ä", "a\x00", "../a",
		strings.Repeat("x", maxName+1),
	} {
		if err := CheckName(name); base.KindOf(err) != base.Invalid || err == nil {
			t.Errorf("%q: error %v, want an Invalid one", name, err)
		}
	}
}

func TestParsePack(t *testing.T) {
	p := NewPaths("job")
	for _, x := range [][2]uint64{{0, 0}, {1, 2}, {1 << 40, 1<<64 - 1}} {
		term, n, ok := p.ParsePack(p.Pack(x[0], x[1], "0a9z"))
		if !ok || term != x[0] || n != x[1] {
			t.Errorf("Pack(%d, %d) parses as %d, %d, %v", x[0], x[1], term, n, ok)
		}
	}
	good := p.Pack(1, 2, "r")
	for _, key := range []string{
		"", p.Current(), NewPaths("other").Pack(1, 2, "r"), good[:len(good)-1], strings.ToUpper(good), good + "/x",
		good + "-", "job/packs/1-2-r", strings.Replace(good, "-", "+", 1),
		"job/packs/000000000000000+-0000000000000002-r",
	} {
		if _, _, ok := p.ParsePack(key); ok {
			t.Errorf("%q parses", key)
		}
	}
}

// random is a valid random part of any key.
const random = "0123456789abcdef"

func TestOwns(t *testing.T) {
	const run = "20260101"
	p := NewPaths("job")
	for _, key := range []string{
		p.Current(), p.Backup(), p.Lease(), p.Failures(), p.Pulse(), p.Answers(), p.OwnerRequests(),
		p.Verified(), p.Attempts(),
		p.Pack(1, 2, random), p.Shuffle(1, 2, random), p.Copy(&pb.Pin{Id: "t1e2"}), p.Definition(1, 2, random)[1],
		p.Dead(run, 1, 2), p.Repairs(run, 1, 2), p.Refused(run, "a-b.c", "2.80000000", 3, 4), p.Replay(run, 0),
	} {
		if !p.Owns(key) || p.Owns(key+".bak") || p.Owns(key+"/a") || NewPaths("jo").Owns(key) {
			t.Errorf("the job must own %s, and no similar key", key)
		}
	}
	for _, name := range []string{
		"packs/starter", "packs/deck-1-2.shuffle", "plans/2026-q1", "copies/1", "probe-1",
		"dead/20260101/a.jsonl", "repairs/20260101/a/b", "replays/20260101/final.json",
	} {
		if p.Owns("job/" + name) {
			t.Errorf("the job owns %s", name)
		}
	}
}

func TestParseShuffle(t *testing.T) {
	p := NewPaths("job")
	// The random part may look like the term of a pack.
	key := p.Shuffle(1<<63, 1<<64-1, "0000000000000001")
	if term, generation, ok := p.ParseShuffle(key); !ok || term != 1<<63 || generation != 1<<64-1 {
		t.Errorf("%s parses as %d, %d, %v", key, term, generation, ok)
	}
	if _, _, ok := p.ParsePack(key); ok || !strings.HasPrefix(key, p.Packs()) {
		t.Errorf("%s must be listed with the packs, but not parse as one", key)
	}
	for _, key := range []string{
		"", p.Pack(1, 2, "r"), NewPaths("other").Shuffle(1, 2, random), key + "x", "r-1-2.shuffle",
		p.Shuffle(1, 2, "a/b"),
	} {
		if _, _, ok := p.ParseShuffle(key); ok {
			t.Errorf("%q parses", key)
		}
	}
}

func TestPacksSortByTermAndSnapshot(t *testing.T) {
	p := NewPaths("job")
	keys := []string{p.Pack(1, 9, "z"), p.Pack(1, 10, "a"), p.Pack(2, 1, "a"), p.Pack(16, 1, "a")}
	if !slices.IsSorted(keys) {
		t.Errorf("not in order: %q", keys)
	}
}

func TestListJobs(t *testing.T) {
	ctx, b := context.Background(), mem.New()
	for _, k := range []string{"b/CURRENT", "a/CURRENT", "a/packs/CURRENT", "a/LEASE", "c/packs/x"} {
		if err := b.Put(ctx, k, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	jobs, err := ListJobs(ctx, b)
	if err != nil || !slices.Equal(jobs, []string{"a", "b"}) {
		t.Errorf("%q, %v", jobs, err)
	}
}
