package main

import (
	"testing"
	"testing/fstest"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestSelectionFollowsHelpers(t *testing.T) {
	const tier = `import "` + module + `internal/testutil/tier";`
	got, err := arguments(fstest.MapFS{
		"db/db.go": {Data: []byte(`package db; import "testing";` + tier +
			`type Shared struct{}; func (*Shared) Get(t *testing.T) { tier.Integration(t) }`)},
		"a/a_test.go": {Data: []byte(`package a; import "` + module + `db"; var server db.Shared
			func start() { server.Get(t) }; func TestIndirect() { start() }; func TestUnit() {}`)},
		"b/b_test.go": {Data: []byte(`package b;` + tier +
			`func TestDirect() { tier.Integration(t) }; func TestSlow() { tier.Full(t) }`)},
		"c/c_test.go": {Data: []byte(`package c; func TestOther() { start() }`)},
	})
	if want := "-run=^(TestDirect|TestIndirect)$ ./a ./b"; got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
