package file

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// The owner record is hidden from readers of the outputs: Spark, Hive and Trino skip names with a
// leading underscore, out/* does not match subfolders, and the name has no data file extension.
const (
	recordFolder = "_sabot"
	recordKey    = recordFolder + "/owners"
)

// isOwnerRecord reports whether a path is a sink's owner record, which ** would otherwise match.
func isOwnerRecord(path string) bool {
	return path == recordKey || strings.HasSuffix(filepath.ToSlash(path), "/"+recordKey)
}

// recordFormat is the newest supported version of the owner record.
const recordFormat = 1

type record struct {
	Format int                `json:"format"`
	Owners []connectors.Owner `json:"owners"`
}

// Place implements connectors.OwnedSink.
func (s Sink) Place() string { return s.URL }

// existing opens the folder, or returns nil if it does not exist.
func (s Sink) existing(ctx context.Context) (objstore.Bucket, error) {
	b, err := bucketurl.OpenExisting(ctx, s.URL)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// Owners implements connectors.OwnedSink.
func (s Sink) Owners(ctx context.Context) ([]connectors.Owner, string, error) {
	b, err := s.existing(ctx)
	if b == nil || err != nil {
		return nil, "", err
	}
	defer b.Close()
	return s.ownersIn(ctx, b)
}

// ownersIn reads the record from an open folder.
func (s Sink) ownersIn(ctx context.Context, b objstore.Bucket) ([]connectors.Owner, string, error) {
	body, version, err := b.Get(ctx, recordKey)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("read the owners of %s: %w", s.URL, err)
	}
	var r record
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, "", sabot.WithKind(sabot.Corrupt,
			fmt.Errorf("decode %s in %s, which names the owners of the folder: %w; "+
				"if no other job publishes there, delete it", recordKey, s.URL, err))
	}
	if r.Format > recordFormat {
		return nil, "", invalidf("%s in %s was written by a newer Sabot: update this program",
			recordKey, s.URL)
	}
	return r.Owners, string(version), nil
}

// errTakenOver means that a publisher's run no longer owns the folder.
var errTakenOver = errors.New("has been taken over")

// mayPublish returns a permanent errTakenOver if another run has taken over the folder.
func (s Sink) mayPublish(ctx context.Context, b objstore.Bucket, id connectors.OutputID) error {
	owners, _, err := s.ownersIn(ctx, b)
	if err != nil || len(owners) == 0 {
		return err
	}
	advice := "start this job again to see your options"
	for _, o := range owners {
		if o.Job == id.Job && o.Run == id.Run {
			if !o.Fenced {
				return nil
			}
			advice = "this run was ended by --fresh"
		}
	}
	now := owners[len(owners)-1]
	return sabot.Permanent(fmt.Errorf("%s %w by run %s of job %q, which replaces this run's outputs; %s",
		s.URL, errTakenOver, now.Run, now.Job, advice))
}

// Time limits for the steps of withdrawIfFenced that ignore cancellation.
const (
	recheckTimeout  = 2 * time.Second
	withdrawTimeout = time.Minute
)

// withdrawIfFenced repeats mayPublish after a write, and deletes the output's files if the folder
// has been taken over. It outlives ctx, because a zombie is canceled as soon as it wakes up.
func (s Sink) withdrawIfFenced(ctx context.Context, b objstore.Bucket, id connectors.OutputID) error {
	verdict := s.mayPublish(ctx, b, id)
	if verdict != nil && ctx.Err() != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recheckTimeout)
		defer cancel()
		verdict = s.mayPublish(ctx, b, id)
	}
	if !errors.Is(verdict, errTakenOver) {
		return verdict
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	name := s.fileName(id)
	for o, err := range b.List(ctx, "") { // an earlier attempt may have written to any partition
		if base, ok := inPartition(o.Key); err == nil && ok && base == name {
			err = b.Delete(ctx, o.Key)
		}
		if err != nil {
			return fmt.Errorf("withdraw %s from %s, which another run has taken over: %w", name, s.URL, err)
		}
	}
	return verdict
}

// Fence implements connectors.Fencer. The engine lists the runs' files afterwards, so a late file
// is either found by that listing or withdrawn by its publisher.
func (s Sink) Fence(ctx context.Context, job, _ string, runs []string) error {
	var failed error
	for range 3 { // the new run's publishers race to make the same change
		owners, version, err := s.Owners(ctx)
		changed := false
		for i, o := range owners {
			if o.Job == job && slices.Contains(runs, o.Run) && !o.Fenced {
				owners[i].Fenced, changed = true, true
			}
		}
		if !changed {
			return err
		}
		if failed = s.SetOwners(ctx, owners, version); failed == nil {
			break
		}
	}
	return failed
}

// SetOwners implements connectors.OwnedSink.
func (s Sink) SetOwners(ctx context.Context, owners []connectors.Owner, version string) error {
	body, err := json.MarshalIndent(record{recordFormat, owners}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the owners of %s: %w", s.URL, err)
	}
	b, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer b.Close()
	_, err = b.PutIf(ctx, recordKey, append(body, '\n'), objstore.Version(version))
	if errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrConflict) {
		return sabot.WithKind(sabot.Retry, fmt.Errorf("record the owners of %s: %w", s.URL, err))
	}
	if err == nil && len(owners) == 0 { // the last owner has been removed
		return b.Delete(ctx, recordKey)
	}
	return err
}

// outputName matches job-run-sink-range-number.format. Job and sink names may contain hyphens, so
// the eight hex digits of the run serve as the delimiter.
var outputName = regexp.MustCompile(
	`^(.+)-([0-9a-f]{8})-(.+)-[^-/]+-[0-9]{8,}(?:_[0-9]+)?\.(?:parquet|arrow|avro|csv|jsonl)$`)

// Published implements connectors.OwnedSink. It lists the whole folder, because earlier runs may
// have used another format or partitioning.
func (s Sink) Published(ctx context.Context, owners []connectors.Owner) ([]connectors.Published, error) {
	// This is only a query, so it must not create a missing folder.
	b, err := s.existing(ctx)
	if b == nil || err != nil {
		return nil, err
	}
	defer b.Close()
	type source struct {
		owner connectors.Owner
		sink  string
	}
	var out []connectors.Published
	at := map[source]int{}
	for o, err := range b.List(ctx, "") {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", s.URL, err)
		}
		// Callers may delete the returned names, so skip every file that a sink cannot have
		// written: its folders must be partitions, and its name must be an output name.
		name, ok := inPartition(o.Key)
		if !ok {
			continue
		}
		owner, sink, ok := ownerOf(name, owners)
		if !ok {
			continue
		}
		i, known := at[source{owner, sink}]
		if !known {
			i = len(out)
			at[source{owner, sink}] = i
			out = append(out, connectors.Published{Owner: owner, Sink: sink})
		}
		out[i].Names = append(out[i].Names, o.Key)
		out[i].Bytes += o.Size
	}
	return out, nil
}

// ownerOf parses the run and sink from an output's name. Unless owners is nil, the run must be
// listed.
func ownerOf(name string, owners []connectors.Owner) (owner connectors.Owner, sink string, ok bool) {
	if owners == nil {
		m := outputName.FindStringSubmatch(name)
		if m == nil {
			return owner, "", false
		}
		return connectors.Owner{Job: m[1], Run: m[2]}, m[3], true
	}
	for _, owner := range owners {
		if rest, of := strings.CutPrefix(name, owner.Job+"-"+owner.Run+"-"); of {
			if sink, ok := sinkOf(rest); ok {
				return owner, sink, true
			}
		}
	}
	return owner, "", false
}

// sinkOf parses the sink from the part of an output's name after job and run.
func sinkOf(rest string) (string, bool) {
	for _, f := range []Format{Parquet, Arrow, Avro, CSV, JSONL} {
		name, ok := strings.CutSuffix(rest, "."+string(f))
		if !ok {
			continue
		}
		parts := strings.Split(name, "-")
		if len(parts) < 3 {
			return "", false
		}
		n := len(parts) - 2
		return strings.Join(parts[:n], "-"), isOutput(strings.Join(parts[n:], "-")+"."+string(f), f)
	}
	return "", false
}

// Remove implements connectors.OwnedSink.
func (s Sink) Remove(ctx context.Context, names []string) error {
	b, err := s.existing(ctx)
	if b == nil || err != nil {
		return err
	}
	defer b.Close()
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(maxConcurrentPuts)
	for _, name := range names {
		all.Go(func() error {
			if err := b.Delete(ctx, name); err != nil {
				return fmt.Errorf("remove an output from %s: %w", s.URL, err)
			}
			return nil
		})
	}
	return all.Wait()
}
