package azure_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// The default account of Azurite and its key, which is public.
const (
	account = "devstoreaccount1"
	key     = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="
)

// azurite starts an empty Azurite, Microsoft's emulator, puts its credentials into the environment,
// and returns the URL of its account. SABOT_AZURITE is the path of azurite-blob; the default is the
// one that `make azurite` installs.
// It puts the test in the full tier.
func azurite(t *testing.T) (endpoint string) {
	t.Helper()
	tier.Full(t)
	program := os.Getenv("SABOT_AZURITE")
	if program == "" {
		program = filepath.Join("..", "..", ".tools", "azurite", "node_modules", ".bin", "azurite-blob")
		if _, err := os.Stat(program); err != nil {
			t.Fatal("Azurite is not installed: `make azurite` installs it, or set SABOT_AZURITE to the path of " +
				"azurite-blob")
		}
	}
	t.Setenv("AZURE_STORAGE_ACCOUNT", account)
	t.Setenv("AZURE_STORAGE_KEY", key)
	addr := freeport.Must(t)
	// Accept API versions that are newer than the emulator: this package uses only old features.
	cmd := exec.Command(program, "--blobPort", freeport.Port(addr), "--inMemoryPersistence", "--skipApiVersionCheck",
		"--disableTelemetry", "--silent")
	cmd.Stderr = os.Stderr // shows why it does not start
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has no state worth saving
		_ = cmd.Wait()
	})
	url := "http://" + addr + "/" + account
	tier.Wait(t, "Azurite to start", func() bool {
		r, err := http.Get(url)
		return err == nil && r.Body.Close() == nil
	})
	return url
}
