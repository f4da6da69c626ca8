package coord

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// commitWith writes a pack that body names, unless it is nil, and then commits body.
func (d *Driver) commitWith(ctx context.Context, body *pb.Manifest, pack *checkpoint.Pack) error {
	if pack != nil {
		if err := d.store.WritePack(ctx, body, pack); err != nil {
			return err
		}
	}
	return d.commit(ctx, body)
}

// commit commits body on top of the previous commit.
func (d *Driver) commit(ctx context.Context, body *pb.Manifest) error {
	if err := d.checkNewest(ctx); err != nil {
		return err
	}
	if d.list {
		body.ListedUs = d.opt.Clock.Now().UnixMicro()
	}
	d.sequence++
	body.Sequence = d.sequence
	v, err := d.store.CommitNext(ctx, &d.encoder, body, d.version)
	if err != nil {
		return err
	}
	// Workers learn of the commit only afterwards, so an output is in the backup before it is published.
	if d.needsBackup(body) {
		d.writeBackup(ctx, body)
	}
	d.version, d.claimed = v, true
	d.manifest.Store(body)
	if d.sweep != nil {
		d.sweepOnce()
	}
	return nil
}

// checkNewest compares Options.Unchecked with BACKUP, once. It must have returned before the first
// commit, which would overwrite the evidence of an outdated CURRENT. It is safe for concurrent use.
func (d *Driver) checkNewest(ctx context.Context) error {
	// Other callers wait on a channel, because a virtual clock stands still while they wait for a lock.
	isFirst := false
	d.checked.Do(func() { isFirst, d.checkDone = true, make(chan struct{}) })
	if isFirst {
		if d.opt.Unchecked != nil {
			d.backup, d.checkErr = d.store.CheckNewest(ctx, d.opt.Unchecked)
		}
		close(d.checkDone)
	}
	<-d.checkDone
	return d.checkErr
}

// needsBackup reports whether body, which has just been committed, must be copied to BACKUP.
func (d *Driver) needsBackup(body *pb.Manifest) bool {
	if checkpoint.NeedsBackup(d.backup, body) {
		return true
	}
	if d.claimed {
		return false
	}
	// An invocation has published the outputs of its predecessor, which may have died before its backup.
	return d.list || !d.opt.Invocation || checkpoint.NeedsBackup(d.backup, d.opt.Unchecked)
}

// writeBackup copies a committed manifest to BACKUP. The job can continue without it.
func (d *Driver) writeBackup(ctx context.Context, manifest *pb.Manifest) {
	if err := d.store.WriteBackup(ctx, manifest); err != nil {
		d.opt.Log.Warn("could not back up the manifest", "error", err)
		return
	}
	d.backup = manifest
}
