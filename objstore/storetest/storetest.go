// Package storetest is the conformance suite for objstore.Bucket. Above all, it checks that racing
// conditional writes have exactly one winner.
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// racers is the number of goroutines in a race, and rounds the number of races.
const (
	racers = 8
	rounds = 25
)

// Run runs the suite. open must return an empty bucket or prefix, which the suite closes.
func Run(t *testing.T, open func(t *testing.T) objstore.Bucket) {
	for _, c := range []struct {
		name string
		test func(*suite)
	}{
		{"put and get", (*suite).putGet},
		{"pieces", (*suite).pieces},
		{"a missing object", (*suite).missing},
		{"create if absent", (*suite).create},
		{"replace at a version", (*suite).replace},
		{"A-B-A", (*suite).aba},
		{"creates race", (*suite).createRace},
		{"replacements race", (*suite).casRace},
		{"increments are not lost", (*suite).increments},
		{"writes are seen whole", (*suite).atomicWrites},
		{"ranges", (*suite).ranges},
		{"ranges of a version", (*suite).rangesIf},
		{"listing", (*suite).list},
		{"delete", (*suite).delete},
		{"keys", (*suite).keys},
		{"bodies are copied", (*suite).copies},
		{"an ended context", (*suite).ended},
		{"probe", (*suite).probe},
		{"time", (*suite).knowsTime},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := open(t)
			c.test(&suite{T: t, b: b, ctx: t.Context()})
			if err := b.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		})
	}
}

type suite struct {
	*testing.T
	b   objstore.Bucket
	ctx context.Context
}

// put writes an object unconditionally.
func (s *suite) put(key, body string) {
	s.Helper()
	if err := s.b.Put(s.ctx, key, []byte(body)); err != nil {
		s.Fatalf("put %s: %v", key, err)
	}
}

// putIf writes an object that must be at the expected version and returns the new version.
func (s *suite) putIf(key, body string, expected objstore.Version) objstore.Version {
	s.Helper()
	v, err := s.b.PutIf(s.ctx, key, []byte(body), expected)
	if err != nil {
		s.Fatalf("put %s if at %q: %v", key, expected, err)
	}
	if v == objstore.Absent {
		s.Fatalf("put %s: the new version is Absent", key)
	}
	return v
}

// refused checks that a conditional write fails because the object is not at the expected version.
func (s *suite) refused(key string, expected objstore.Version) {
	s.Helper()
	if v, err := s.b.PutIf(s.ctx, key, []byte("refused"), expected); !errors.Is(err, objstore.ErrPrecondition) {
		s.Fatalf("put %s if at %q: version %q, error %v, want %v", key, expected, v, err, objstore.ErrPrecondition)
	}
}

// want checks the content of an object and returns its version.
func (s *suite) want(key, body string) objstore.Version {
	s.Helper()
	got, v, err := s.b.Get(s.ctx, key)
	if err != nil {
		s.Fatalf("get %s: %v", key, err)
	}
	if string(got) != body {
		s.Fatalf("get %s: %d bytes %.40q, want %d bytes %.40q", key, len(got), got, len(body), body)
	}
	return v
}

func (s *suite) putGet() {
	for _, body := range []string{"", "x", strings.Repeat("0123456789abcdef", 1<<16), "shorter"} {
		s.put("a/b", body)
		s.want("a/b", body)
	}
}

// pieces checks that gather writes behave like ordinary writes.
func (s *suite) pieces() {
	for i, body := range []objstore.Pieces{nil, {[]byte("one")},
		{[]byte("a"), nil, bytes.Repeat([]byte("long"), 1<<16), []byte("z")}} {
		key := fmt.Sprint("p", i)
		if err := objstore.PutPieces(s.ctx, s.b, key, body); err != nil {
			s.Fatalf("put %d pieces: %v", len(body), err)
		}
		v := s.want(key, string(body.Join()))
		now, err := objstore.PutPiecesIf(s.ctx, s.b, key, append(body, []byte("more")), v)
		if err != nil {
			s.Fatalf("replace %d pieces: %v", len(body), err)
		}
		if got := s.want(key, string(body.Join())+"more"); got != now {
			s.Errorf("the version is %q, but PutPiecesIf returned %q", got, now)
		}
		if _, err := objstore.PutPiecesIf(s.ctx, s.b, key, body, v); !errors.Is(err, objstore.ErrPrecondition) {
			s.Errorf("put pieces at an old version: %v, want %v", err, objstore.ErrPrecondition)
		}
	}
}

func (s *suite) missing() {
	s.put("a/there", "x")
	for _, key := range []string{"gone", "a/gone", "a/there/below", "a"} {
		if _, _, err := s.b.Get(s.ctx, key); !errors.Is(err, objstore.ErrNotFound) {
			s.Errorf("get %s: %v, want %v", key, err, objstore.ErrNotFound)
		}
		if _, err := s.b.GetRange(s.ctx, key, 0, 1); !errors.Is(err, objstore.ErrNotFound) {
			s.Errorf("get a range of %s: %v, want %v", key, err, objstore.ErrNotFound)
		}
	}
	v := s.want("a/there", "x")
	if _, err := s.b.PutIf(s.ctx, "gone", []byte("x"), v); !errors.Is(err, objstore.ErrPrecondition) {
		s.Errorf("replace of a missing object: %v, want %v", err, objstore.ErrPrecondition)
	}
}

// atomicWrites checks that concurrent readers never see a torn write.
func (s *suite) atomicWrites() {
	body := func(i int) []byte { return bytes.Repeat([]byte{byte('a' + i)}, 100_000+i) }
	s.put("k", string(body(0)))
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for range 20 {
				if err := s.b.Put(s.ctx, "k", body(i)); err != nil {
					s.Error(err)
				}
			}
		})
		wg.Go(func() {
			for range 40 {
				got, _, err := s.b.Get(s.ctx, "k")
				if err != nil || len(got) < 100_000 || !bytes.Equal(got, body(int(got[0]-'a'))) {
					s.Errorf("a reader saw %d bytes that no writer wrote, error %v", len(got), err)
					return
				}
			}
		})
	}
	wg.Wait()
}

func (s *suite) ranges() {
	const body = "0123456789"
	s.put("k", body)
	for _, r := range [][2]int64{{0, 10}, {0, 1}, {9, 1}, {3, 4}, {0, 0}, {10, 0}} {
		got, err := s.b.GetRange(s.ctx, "k", r[0], r[1])
		if err != nil || string(got) != body[r[0]:r[0]+r[1]] {
			s.Errorf("%d bytes at %d: %q, %v", r[1], r[0], got, err)
		}
	}
	for _, r := range [][2]int64{{0, 11}, {9, 2}, {10, 1}, {11, 1}, {1 << 40, 1}} {
		if got, err := s.b.GetRange(s.ctx, "k", r[0], r[1]); !errors.Is(err, io.ErrUnexpectedEOF) {
			s.Errorf("%d bytes at %d of 10: %q, %v, want %v", r[1], r[0], got, err, io.ErrUnexpectedEOF)
		}
	}
}

// rangesIf checks that a conditional read never returns bytes of another version.
func (s *suite) rangesIf() {
	v1 := s.putIf("k", "0123456789", objstore.Absent)
	if size, v, err := s.b.Stat(s.ctx, "k"); size != 10 || v != v1 || err != nil {
		s.Errorf("stat: %d bytes, version %q, %v, want 10 bytes of version %q", size, v, err, v1)
	}
	for _, r := range [][2]int64{{0, 10}, {9, 1}, {10, 0}} {
		got, err := s.b.GetRangeIf(s.ctx, "k", r[0], r[1], v1)
		if err != nil || string(got) != "0123456789"[r[0]:r[0]+r[1]] {
			s.Errorf("%d bytes at %d: %q, %v", r[1], r[0], got, err)
		}
	}
	if got, err := s.b.GetRangeIf(s.ctx, "k", 9, 2, v1); !errors.Is(err, io.ErrUnexpectedEOF) {
		s.Errorf("2 bytes at 9 of 10: %q, %v, want %v", got, err, io.ErrUnexpectedEOF)
	}
	// A replacement of equal length catches backends that compare only sizes. A shorter one checks
	// that a version mismatch takes precedence over an out-of-range error.
	for _, body := range []string{"abcdefghij", "short"} {
		_, v, err := s.b.Get(s.ctx, "k")
		if err != nil {
			s.Fatal(err)
		}
		v2 := s.putIf("k", body, v)
		for _, r := range [][2]int64{{0, 3}, {8, 2}, {0, 0}} {
			if got, err := s.b.GetRangeIf(s.ctx, "k", r[0], r[1], v1); !errors.Is(err, objstore.ErrPrecondition) {
				s.Errorf("%d bytes at %d of a version that was replaced by %q: %q, %v, want %v", r[1], r[0], body, got,
					err, objstore.ErrPrecondition)
			}
		}
		if got, err := s.b.GetRangeIf(s.ctx, "k", 0, 3, v2); err != nil || string(got) != body[:3] {
			s.Errorf("a range of the new version: %q, %v", got, err)
		}
	}
	if got, err := s.b.GetRangeIf(s.ctx, "k", 0, 1, objstore.Absent); !errors.Is(err, objstore.ErrPrecondition) {
		s.Errorf("a range of an object that should be absent: %q, %v, want %v", got, err, objstore.ErrPrecondition)
	}
	// Callers must be able to tell a deleted object from a replaced one.
	if err := s.b.Delete(s.ctx, "k"); err != nil {
		s.Fatal(err)
	}
	if got, err := s.b.GetRangeIf(s.ctx, "k", 0, 1, v1); !errors.Is(err, objstore.ErrNotFound) {
		s.Errorf("a range of a deleted object: %q, %v, want %v", got, err, objstore.ErrNotFound)
	}
	if _, v, err := s.b.Stat(s.ctx, "k"); !errors.Is(err, objstore.ErrNotFound) {
		s.Errorf("stat of a deleted object: version %q, %v, want %v", v, err, objstore.ErrNotFound)
	}
}

func (s *suite) list() {
	// '-' and '.' sort before '/', and '0' after it, so a naive directory walk gets the order
	// wrong.
	keys := []string{"a-b", "a.b", "a/b", "a/c/c", "a0", "b/x-y", "b/x/y", "b/x0", "c/d/e/f", "c/ä/ö"}
	for i, k := range keys {
		s.put(k, strings.Repeat("x", i))
	}
	if s.Failed() {
		return
	}
	for _, prefix := range []string{"", "a", "a/", "a/b", "a/c", "b/x", "b/x/", "c", "c/d/e/", "z"} {
		var got, want []string
		for o, err := range s.b.List(s.ctx, prefix) {
			if err != nil {
				s.Fatalf("list %q: %v", prefix, err)
			}
			got = append(got, fmt.Sprintf("%s %d", o.Key, o.Size))
		}
		for i, k := range keys {
			if strings.HasPrefix(k, prefix) {
				want = append(want, fmt.Sprintf("%s %d", k, i))
			}
		}
		if !slices.Equal(got, want) {
			s.Errorf("list %q:\n got %q\nwant %q", prefix, got, want)
		}
	}
	for range s.b.List(s.ctx, "") {
		break // a reader may stop early
	}
	for _, from := range append(keys, "", "a", "a/c", "b/x1", "c/ä", "z") {
		for _, prefix := range []string{"", "a/", "c"} {
			var got []string
			for o, err := range objstore.ListFrom(s.ctx, s.b, prefix, from) {
				if err != nil {
					s.Fatalf("list %q from %q: %v", prefix, from, err)
				}
				got = append(got, o.Key)
			}
			want := slices.DeleteFunc(slices.Clone(keys),
				func(k string) bool { return !strings.HasPrefix(k, prefix) || k < from })
			if !slices.Equal(got, want) {
				s.Errorf("list %q from %q:\n got %q\nwant %q", prefix, from, got, want)
			}
		}
	}
}

func (s *suite) delete() {
	v := s.putIf("a/b", "x", objstore.Absent)
	for range 2 {
		if err := s.b.Delete(s.ctx, "a/b"); err != nil {
			s.Fatalf("delete: %v", err)
		}
	}
	if _, _, err := s.b.Get(s.ctx, "a/b"); !errors.Is(err, objstore.ErrNotFound) {
		s.Errorf("get after delete: %v", err)
	}
	s.refused("a/b", v)
	s.putIf("a/b", "again", objstore.Absent)
}

func (s *suite) keys() {
	for _, key := range []string{"", "/a", "a/", "a//b", "../a", "a/../b", "a/./b", ".hidden", "a/.b", "a\\b", "a\x00b",
		"a\nb", strings.Repeat("k", 1000), "\xff"} {
		err := s.b.Put(s.ctx, key, nil)
		if err == nil || base.KindOf(err) != base.Invalid {
			s.Errorf("put %q: %v, want an Invalid error", key, err)
		}
		if _, _, err := s.b.Get(s.ctx, key); err == nil || base.KindOf(err) != base.Invalid {
			s.Errorf("get %q: %v, want an Invalid error", key, err)
		}
	}
	for _, key := range []string{"a b", "ä/ö", "a=b&c?d#e%f+g", "x/" + strings.Repeat("k", 200)} {
		s.put(key, key)
		s.want(key, key)
	}
}

func (s *suite) copies() {
	body := []byte("body")
	if err := s.b.Put(s.ctx, "k", body); err != nil {
		s.Fatal(err)
	}
	body[0] = 'X'
	s.want("k", "body")
	got, _, err := s.b.Get(s.ctx, "k")
	if err != nil {
		s.Fatal(err)
	}
	got[0] = 'Y'
	s.want("k", "body")
}

func (s *suite) ended() {
	s.put("k", "x")
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	_, _, get := s.b.Get(ctx, "k")
	_, rng := s.b.GetRange(ctx, "k", 0, 1)
	_, putIf := s.b.PutIf(ctx, "n", nil, objstore.Absent)
	var list error
	for _, err := range s.b.List(ctx, "") {
		list = err
	}
	for name, err := range map[string]error{"get": get, "get range": rng, "put": s.b.Put(ctx, "n", nil),
		"put if": putIf, "list": list, "delete": s.b.Delete(ctx, "k")} {
		if !errors.Is(err, context.Canceled) {
			s.Errorf("%s with an ended context: %v, want %v", name, err, context.Canceled)
		}
	}
	s.want("k", "x")
}

// knowsTime checks that a store with a clock knows it after a read, even if the job is new.
func (s *suite) knowsTime() {
	store := objstore.TimekeeperOf(s.b)
	if store == nil {
		return // the interface is optional
	}
	if _, _, err := s.b.Get(s.ctx, "missing"); !errors.Is(err, objstore.ErrNotFound) {
		s.Fatalf("Get of a missing object: %v", err)
	}
	if at, known := store.Time(); !known || clock.Real().Now().Sub(at).Abs() > time.Minute {
		s.Errorf("Time returns %v, %v", at, known)
	}
}

func (s *suite) probe() {
	if err := objstore.Probe(s.ctx, s.b, "job/probe", clock.Real()); err != nil {
		s.Fatal(err)
	}
	for o, err := range s.b.List(s.ctx, "") {
		s.Errorf("a probe leaves %s, %v", o.Key, err)
	}
}
