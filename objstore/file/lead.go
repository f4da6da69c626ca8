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

const (
	leaderFile        = ".LEADER"
	heartbeatInterval = time.Second
)

// Lead implements objstore.Locker with the file .LEADER in the job's folder. The leader holds a
// flock on it and writes a heartbeat to it every second. If the lock is held but the heartbeat
// stalls for a whole lease, the leader is presumed frozen. Lead then overwrites the heartbeat,
// which deposes the old leader when it resumes, and retries the lock in the background.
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
	f, err := os.OpenFile(filepath.Join(dir, leaderFile), os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, b.explain("lead "+prefix, err)
	}
	host, _ := os.Hostname() // for messages only
	nonce := b.opt.Clock.Random(8)
	l := &leadership{
		nonce:      nonce,
		file:       f,
		bucket:     b,
		lost:       make(chan struct{}),
		stop:       make(chan struct{}),
		advertised: make(chan []string, 1),
		start:      b.opt.Clock.Now(),
		name:       fmt.Sprintf("%d %s %s", os.Getpid(), nonce, host),
	}
	if err := l.acquire(ctx, lease, force); err != nil {
		f.Close()
		return nil, err
	}
	if last := l.heartbeat(); last.unreleased() {
		l.predecessor = last.owner()
	}
	// The first heartbeat is synchronous, because it deposes a frozen leader that still has the
	// lock.
	if err := l.writeHeartbeat(); err != nil {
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
	body, err := os.ReadFile(filepath.Join(dir, leaderFile))
	if errors.Is(err, os.ErrNotExist) {
		return objstore.Leader{}, nil
	}
	if err != nil {
		return objstore.Leader{}, b.explain("read the leader of "+prefix, err)
	}
	m := heartbeat(strings.TrimRight(string(body), "\x00 \n"))
	written, _ := strconv.ParseInt(m.field(0), 10, 64)
	switch seen := time.Unix(0, written); {
	case b.opt.Clock.Now().Sub(seen) <= heartbeatTimeout:
		return objstore.Leader{Owner: m.owner(), Alive: true, Nonce: m.field(3), SyncAddrs: m.syncAddrs()}, nil
	case m.unreleased():
		return objstore.Leader{Died: &objstore.DeadLeader{Owner: m.owner(), Seen: seen}}, nil
	}
	return objstore.Leader{}, nil
}

// heartbeatTimeout is the age at which Leader treats a heartbeat's writer as dead or frozen.
const heartbeatTimeout = 3 * heartbeatInterval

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

	nonce       string
	advertised  chan []string
	syncAddrs   []string
	predecessor string
}

// Nonce implements objstore.Leadership.
func (l *leadership) Nonce() string { return l.nonce }

// Advertise implements objstore.Advertiser. It may be called once, and does not block.
func (l *leadership) Advertise(syncAddrs []string) { l.advertised <- syncAddrs }

// Predecessor implements objstore.Successor.
func (l *leadership) Predecessor() string { return l.predecessor }

// acquire returns nil if this process may lead.
func (l *leadership) acquire(ctx context.Context, lease time.Duration, force bool) error {
	if l.free() || force {
		return nil
	}
	c := l.bucket.opt.Clock
	seen, quiet := l.heartbeat(), time.Duration(0)
	// The lock is held. Watch the heartbeat for a whole lease.
	for quiet < lease {
		step := min(heartbeatInterval/2, lease)
		was := c.Now()
		if err := c.Sleep(ctx, step); err != nil {
			return err
		}
		if l.free() {
			return nil
		}
		now := l.heartbeat()
		if now != seen {
			return &objstore.HeldError{Owner: now.owner(), Since: now.since(), Seen: 0}
		}
		if c.Now().Sub(was) > 2*step+time.Second {
			quiet = 0 // this process was itself paused, so the silence proves nothing
			continue
		}
		quiet += step
	}
	return nil
}

// free takes the lock and reports whether there is no leader. A leader that deposed a frozen
// process runs without the lock, and says so in its heartbeat. A free lock alone is therefore not
// enough.
func (l *leadership) free() bool {
	if !l.tryLock() {
		return false
	}
	if l.heartbeat().unlocked() {
		_ = unix.Flock(int(l.file.Fd()), unix.LOCK_UN) // leave the lock to the leader
		l.locked = false
		return false
	}
	return true
}

func (l *leadership) tryLock() bool {
	l.locked = unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
	return l.locked
}

// heartbeat is the content of .LEADER: "now start pid nonce host", followed by "unlocked" if the
// leader does not hold the lock, and by "sync=" with a list of addresses. A release empties the file.
type heartbeat string

func (l *leadership) heartbeat() heartbeat {
	var b [512]byte
	n, _ := l.file.ReadAt(b[:], 0) // a read error yields an empty heartbeat
	return heartbeat(strings.TrimRight(string(b[:n]), "\x00 \n"))
}

func (m heartbeat) field(i int) string {
	if f := strings.Fields(string(m)); i < len(f) {
		return f[i]
	}
	return "?"
}

func (m heartbeat) unlocked() bool { return m.field(5) == "unlocked" }

func (m heartbeat) syncAddrs() []string {
	if _, list, ok := strings.Cut(string(m), " sync="); ok {
		return strings.Split(list, ",")
	}
	return nil
}

func (m heartbeat) unreleased() bool { return m != "" }

func (m heartbeat) owner() string { return "process " + m.field(2) + " on " + m.field(4) }

func (m heartbeat) since() time.Time {
	us, _ := strconv.ParseInt(m.field(1), 10, 64)
	return time.UnixMicro(us)
}

func (m heartbeat) name() string { return m.field(2) + " " + m.field(3) + " " + m.field(4) }

func (l *leadership) writeHeartbeat() error {
	line := fmt.Sprintf("%d %d %s", l.bucket.opt.Clock.Now().UnixNano(), l.start.UnixMicro(), l.name)
	if !l.locked {
		line += " unlocked"
	}
	if len(l.syncAddrs) > 0 {
		line += " sync=" + strings.Join(l.syncAddrs, ",")
	}
	_, err := l.file.WriteAt([]byte(fmt.Sprintf("%-511.511s\n", line)), 0)
	return err
}

// run writes heartbeats, and closes lost if another process has taken over.
func (l *leadership) run() {
	for {
		t := l.bucket.opt.Clock.NewTimer(heartbeatInterval)
		select {
		case <-t.C:
		case l.syncAddrs = <-l.advertised:
			t.Stop()
		case <-l.stop:
			t.Stop()
			return
		}
		if l.heartbeat().name() != l.name {
			close(l.lost)
			return
		}
		if !l.locked {
			l.tryLock()
		}
		_ = l.writeHeartbeat() // if this fails and causes a takeover, CURRENT fences the old leader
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
		if l.heartbeat().name() == l.name { // the next leader need not wait, and sees a clean end
			_ = l.file.Truncate(0)
		}
		err = l.file.Close()
	})
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}
