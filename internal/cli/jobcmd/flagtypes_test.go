package jobcmd

import (
	"os"
	"path/filepath"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]byteSize{"0": 0, "4096": 4096, "512MiB": 512 << 20, "1.5GB": 1.5e9,
		"2 GiB": 2 << 30, "1k": 1024, "3TiB": 3 << 40, "auto": autoSize} {
		var got byteSize
		if err := got.parse(text); err != nil || got != want {
			t.Errorf("parse %q: %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "GiB", "1XB", "1e99", "NaN", "Inf", "1iB", "1 2"} {
		var got byteSize
		if err := got.parse(text); err == nil {
			t.Errorf("parse %q: %d, want an error", text, got)
		}
	}
	// In a configuration file, the size may be a number.
	config := filepath.Join(t.TempDir(), "conf.yaml")
	if err := os.WriteFile(config, []byte("cache-size: 0\ncache-dir: /somewhere\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var program Program[noParams]
	parsed, code := Parse(&program, []string{"x", "--config", config}, "", os.Stdout, os.Stderr)
	if parsed == nil || program.Engine.CacheLimit() != -1 {
		t.Errorf("exit %d, %+v", code, program.Engine)
	}
	if got := (Flags{CacheSize: autoSize}).CacheLimit(); got != 0 {
		t.Errorf("without --cache-size, the limit is %d, want 0", got)
	}
}
