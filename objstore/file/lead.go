package file

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot/objstore"
)

// touchEvery is the interval at which a leader rewrites its mark.
const touchEvery = time.Second

// Lead implements objstore.Locker with the file .LEADER in the job's folder. The leader's process
// holds its lock for as long as it lives and rewrites its content, see mark, every second. If the
// lock is free, Lead takes it at once. If it is held but the content does not change for a whole
// lease, the leader must be stopped: Lead writes its own mark, which the old leader notices when it
// continues, and retries the lock in the background.
func (b *Bucket) Lead(
	ctx context.Context, prefix string, lease time.Duration, force bool,
) (objstore.Leadership, error) {
	dir, err := b.path(ctx, strings.TrimSuffix(prefix, "/"))
	if err != nil {
		return nil, err
	}
	if err := b.mkdir(dir); err != nil {
		return nil, b.explain("lead "+prefix, err)
	}
	f, err := os.OpenFile(filepath.Join(dir, ".LEADER"), os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, b.explain("lead "+prefix, err)
	}
	host, _ := os.Hostname() // for messages only
	l := &leadership{
		file:   f,
		bucket: b,
		lost:   make(chan struct{}),
		stop:   make(chan struct{}),
		start:  b.opt.Clock.Now(),
		name:   fmt.Sprintf("%d %s %s", os.Getpid(), b.opt.Clock.Random(4), host),
	}
	if err := l.acquire(ctx, lease, force); err != nil {
		f.Close()
		return nil, err
	}
	if err := l.touch(); err != nil {
		f.Close()
		return nil, b.explain("lead "+prefix, err)
	}
	l.wg.Go(l.run)
	return l, nil
}

// Leader implements objstore.LeaderReader.
func (b *Bucket) Leader(ctx context.Context, prefix string) (objstore.Leader, error) {
	dir, err := b.path(ctx, strings.TrimSuffix(prefix, "/"))
	if err != nil {
		return objstore.Leader{}, err
	}
	body, err := os.ReadFile(filepath.Join(dir, ".LEADER"))
	if errors.Is(err, os.ErrNotExist) {
		return objstore.Leader{}, nil
	}
	if err != nil {
		return objstore.Leader{}, b.explain("read the leader of "+prefix, err)
	}
	m := mark(strings.TrimRight(string(body), "\x00 \n"))
	written, _ := strconv.ParseInt(m.field(0), 10, 64)
	if b.opt.Clock.Now().Sub(time.Unix(0, written)) > silentAfter {
		return objstore.Leader{}, nil
	}
	return objstore.Leader{Owner: m.owner(), Alive: true}, nil
}

// silentAfter is the age of a mark after which its writer has ended, or is stopped.
const silentAfter = 3 * touchEvery

// leadership is the objstore.Leadership that Lead returns.
type leadership struct {
	file   *os.File
	bucket *Bucket
	name   string
	start  time.Time
	lost   chan struct{}
	stop   chan struct{}
	once   sync.Once
	wg     sync.WaitGroup
	locked bool
}

// acquire returns nil if this process may lead.
func (l *leadership) acquire(ctx context.Context, lease time.Duration, force bool) error {
	if l.free() || force {
		return nil
	}
	c := l.bucket.opt.Clock
	seen, quiet := l.mark(), time.Duration(0)
	// The lock is held. Watch the mark for a whole lease: a live leader changes it every second.
	for quiet < lease {
		step := min(touchEvery/2, lease)
		was := c.Now()
		if err := c.Sleep(ctx, step); err != nil {
			return err
		}
		if l.free() {
			return nil
		}
		now := l.mark()
		if now != seen {
			return &objstore.HeldError{Owner: now.owner(), Since: now.since(), Seen: 0}
		}
		if c.Now().Sub(was) > 2*step+time.Second {
			quiet = 0 // this process was stopped itself, so seeing no change proves nothing
			continue
		}
		quiet += step
	}
	return nil
}

// free takes the lock and returns true if nobody leads. A leader that has taken over from a stopped
// process does not get the lock before that process has ended. Until then its mark says so, and the
// lock alone proves nothing: whoever takes it in between would depose a live leader.
func (l *leadership) free() bool {
	if !l.tryLock() {
		return false
	}
	if l.mark().unlocked() {
		_ = unix.Flock(int(l.file.Fd()), unix.LOCK_UN) // for the leader; closing the file releases it as well
		l.locked = false
		return false
	}
	return true
}

func (l *leadership) tryLock() bool {
	l.locked = unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
	return l.locked
}

// mark is the content of .LEADER: "now start pid nonce host", and "unlocked" if its writer leads
// without the lock. Now is the time of writing, so the mark changes at every write.
type mark string

func (l *leadership) mark() mark {
	var b [512]byte
	n, _ := l.file.ReadAt(b[:], 0) // an unreadable mark counts as an empty one
	return mark(strings.TrimRight(string(b[:n]), "\x00 \n"))
}

func (m mark) field(i int) string {
	if f := strings.Fields(string(m)); i < len(f) {
		return f[i]
	}
	return "?"
}

func (m mark) unlocked() bool { return m.field(5) == "unlocked" }

func (m mark) owner() string { return "process " + m.field(2) + " on " + m.field(4) }

func (m mark) since() time.Time {
	us, _ := strconv.ParseInt(m.field(1), 10, 64)
	return time.UnixMicro(us)
}

func (m mark) name() string { return m.field(2) + " " + m.field(3) + " " + m.field(4) }

func (l *leadership) touch() error {
	line := fmt.Sprintf("%d %d %s", l.bucket.opt.Clock.Now().UnixNano(), l.start.UnixMicro(), l.name)
	if !l.locked {
		line += " unlocked"
	}
	_, err := l.file.WriteAt([]byte(fmt.Sprintf("%-511s\n", line)), 0)
	return err
}

// run rewrites the mark every second and closes lost if another process has taken over.
func (l *leadership) run() {
	for {
		t := l.bucket.opt.Clock.NewTimer(touchEvery)
		select {
		case <-t.C:
		case <-l.stop:
			t.Stop()
			return
		}
		if l.mark().name() != l.name {
			close(l.lost)
			return
		}
		if !l.locked {
			l.tryLock()
		}
		_ = l.touch() // a process that takes over after a failed write is fenced by CURRENT
	}
}

// Lost implements objstore.Leadership.
func (l *leadership) Lost() <-chan struct{} { return l.lost }

// Release implements objstore.Leadership.
func (l *leadership) Release() error {
	var err error
	l.once.Do(func() {
		close(l.stop)
		l.wg.Wait()
		if !l.locked && l.mark().name() == l.name { // nobody leads any more, so the next one need not wait
			l.locked = true
			_ = l.touch()
		}
		err = l.file.Close()
	})
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}
