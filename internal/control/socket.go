package control

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// A job that runs in one process serves the control API on a Unix socket, so that it needs neither a
// port nor a token. Only its user can enter the socket's folder. Tools derive the path from the
// bucket and its manifest, which costs the job no requests.
//
// A default port would collide between jobs and admit other users. Polling the bucket for commands
// would cost every idle job requests.

// socketFolder ignores TMPDIR, which may differ between shells, and may be too long for a socket.
func socketFolder() string { return fmt.Sprint("/tmp/sabot-", os.Getuid()) }

// socketPrefix identifies a run. It includes the bucket, because a copy of that has the same run.
func socketPrefix(bucket string, manifest *pb.Manifest) string {
	location, _, _ := strings.Cut(strings.TrimPrefix(bucket, "file://"), "?")
	if folder, err := filepath.Abs(location); err == nil && !strings.Contains(location, "://") {
		location, _ = filepath.EvalSymlinks(folder) // the caller has opened it
	}
	digest := sha256.Sum256(fmt.Appendln(nil, strings.TrimRight(location, "/"), manifest.Job, manifest.Run))
	return fmt.Sprintf("%s/%x-", socketFolder(), digest[:12])
}

// checkSocketFolder fails if another user could have put a socket there, or could use ours.
func checkSocketFolder() error {
	info, err := os.Lstat(socketFolder())
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(owner.Uid) != os.Getuid() || !info.IsDir() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s must be a folder to which only this user has access", socketFolder())
	}
	return nil
}

// ListenLocal returns a server on the socket of the term in a manifest. bucket is a folder or URL.
// The caller must lead the job.
func ListenLocal(bucket string, manifest *pb.Manifest, c clock.Clock) (*Server, error) {
	if err := os.MkdirAll(socketFolder(), 0o700); err != nil {
		return nil, err
	}
	if err := checkSocketFolder(); err != nil {
		return nil, err
	}
	prefix := socketPrefix(bucket, manifest)
	stale, _ := filepath.Glob(prefix + "*") // the pattern is valid
	for _, path := range stale {
		_ = os.Remove(path) // its process was killed, or is removing it too
	}
	l, err := net.Listen("unix", fmt.Sprint(prefix, manifest.Term))
	if err != nil {
		return nil, err
	}
	s := &Server{listener: l, grpc: grpc.NewServer(), clock: c, ended: make(chan struct{})}
	controlpb.RegisterControlServer(s.grpc, s)
	return s, nil
}

// Link makes a server from ListenLocal reachable for the manifests of another term of its run. It must not be
// called concurrently, or after End.
func (s *Server) Link(bucket string, manifest *pb.Manifest) error {
	path := fmt.Sprint(socketPrefix(bucket, manifest), manifest.Term)
	if err := os.Link(s.Addr(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	// The previous path serves until the new term is committed.
	s.sockets = append(s.sockets, path)
	if len(s.sockets) > 2 {
		_ = os.Remove(s.sockets[0]) // the next process removes it otherwise
		s.sockets = s.sockets[1:]
	}
	return nil
}

// FindLocal returns the address for Dial of the process that has committed a manifest. It reports
// false unless that process listens on this machine, as the same user.
func FindLocal(bucket string, manifest *pb.Manifest) (addr string, ok bool) {
	return findSocket(fmt.Sprint(socketPrefix(bucket, manifest), manifest.Term))
}

func findSocket(path string) (addr string, ok bool) {
	if checkSocketFolder() != nil {
		return "", false
	}
	conn, err := net.DialTimeout("unix", path, dialTimeout)
	if err != nil {
		return "", false
	}
	_ = conn.Close() // it has carried no data
	return socketScheme + path, true
}

const socketScheme = "unix://"

// MayHaveLocal reports false if FindLocal cannot succeed, which saves reading a manifest.
func MayHaveLocal() bool {
	sockets, _ := os.ReadDir(socketFolder()) // it may not exist
	return slices.ContainsFunc(sockets, func(entry fs.DirEntry) bool { return !entry.IsDir() })
}

// SyncSocketFolder returns the folder for the sockets on which leaders accept syncs. Only this user has
// access to it.
func SyncSocketFolder(create bool) (string, error) {
	folder := filepath.Join(socketFolder(), "sync")
	if create {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			return "", err
		}
	}
	return folder, checkSocketFolder()
}
