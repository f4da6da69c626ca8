package file

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot/objstore"
)

const intentPrefix = casLockFile + "-"

// casLockFile is locked during a conditional write to an object in its folder.
const casLockFile = ".CAS"

// errRevoked reports that another writer has cancelled a conditional write before it took effect.
var errRevoked = errors.New("the write was revoked")

// replace renames tmp to path if path has the expected version. Tests pass a rename that pauses.
//
// This is an obstruction-free compare-and-swap, which is safe without a lock. A writer publishes its
// body as an intent, deletes all other intents, and only then compares. Of two overlapping writers, one
// therefore sees the other's intent or its result. A deleted intent can no longer be renamed, which
// fences a writer that was suspended after its comparison.
func replace(path, tmp string, expected objstore.Version, rename func(from, to string) error) error {
	dir, own := filepath.Dir(path), intentPrefix+filepath.Base(tmp)
	intent := filepath.Join(dir, own)
	if err := os.Rename(tmp, intent); err != nil {
		return err
	}
	defer os.Remove(intent)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), intentPrefix) || e.Name() == own {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	// Compare only after revoking the other intents. In the other order, a rival could rename its
	// intent between the two steps, and its write would be silently overwritten.
	current, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && versionOf(objstore.Pieces{current}) != expected) {
		return objstore.ErrPrecondition
	} else if err != nil {
		return err
	}
	if err = rename(intent, path); errors.Is(err, fs.ErrNotExist) {
		return errRevoked
	}
	return err
}

// lockTimeout is how long a writer waits before it assumes that the lock's holder is suspended.
const lockTimeout = time.Second

// lockFile keeps writers from revoking each other. After lockTimeout it deletes the lock file and
// returns without the lock, so a suspended process cannot block the one that takes over. Each call
// opens its own descriptor, so the lock also excludes other goroutines.
func lockFile(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	for waited := time.Duration(0); unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil; waited += time.Millisecond {
		if waited >= lockTimeout {
			os.Remove(path) // if this fails, the next writer merely waits again
			break
		}
		time.Sleep(time.Millisecond)
	}
	return func() { f.Close() }, nil
}
