package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// SyncRequest asks a job to commit all input that its sources have committed so far.
type SyncRequest struct {
	Wait time.Duration // how long to wait for the round before answering with Waiting
	Edit bool          // a request is pending, so the round also runs the discoveries with OnlyEdits
	// Lists is set if the caller uses definitions of a database that no result may use. The round then
	// lists the catalogs as for an edit, but does not supersede the open round.
	Lists bool
	// Defaults is set if the caller needs the current default settings of the databases. The round then
	// lists only the catalogs whose Discovery.HasSameDefaults fails.
	Defaults bool
	// OnlyRequests is set if the caller needs no input. The reply may then be Done as soon as the job has
	// looked for requests, and has settled those that it can settle in this term.
	OnlyRequests bool
	// Verify is set if a reader has met a damaged object. The job then verifies the checksums of its
	// state in the background, since it may never read that object itself.
	Verify bool
	// Ticket is SyncReply.Ticket if the call continues to wait for the same sync, and is otherwise
	// empty. Without it, each call waits for a new round, which a slow job may never finish in
	// time. The ticket of another term is ignored.
	Ticket string
}

// SyncReply is the answer to a SyncRequest.
type SyncReply struct {
	Done bool
	// Manifest is set if Done. It is committed and read-only, and its serving views include all
	// input that was committed before the call, or before the first call with the ticket.
	Manifest *pb.Manifest
	Skipped  Outages // if Done: the exceptions, whose input Manifest may lack
	Delay    string  // if Done: why the copy of a table is waiting; may be empty
	Waiting  string  // if not Done: what the round waits for, in the user's terms
	Ticket   string  // if not Done: for the next call
}

// Outages says why some sources are unreachable, by their names. It is immutable.
type Outages map[string]string

// First returns the outage of the first source in alphabetical order, or "".
func (o Outages) First() string {
	if len(o) == 0 {
		return ""
	}
	return o[slices.Min(slices.Collect(maps.Keys(o)))]
}

// completion is the latest round that is done.
type completion struct {
	round uint64
	reply SyncReply
	next  chan struct{} // closed when a later one replaces it
}

// complete announces the latest round that is done, unless it has done so before.
func (d *Driver) complete(m *Machine) {
	if last := d.completed.Load(); m.Synced() > last.round {
		reply := SyncReply{Done: true, Manifest: m.manifest, Skipped: m.rounds.doneSkipped, Delay: m.copyDelay()}
		d.completed.Store(&completion{m.Synced(), reply, make(chan struct{})})
		close(last.next)
	}
}

// LastSync returns the reply for the latest round of the term that is done, without waiting. It is zero if
// there is none. Every round covers the input that was committed before Run.
func (d *Driver) LastSync() SyncReply { return d.completed.Load().reply }

// Sync waits until the serving views include all input that was committed before the call, or for
// r.Wait. If the term ends first, the error is of kind Retry, and the caller should ask the next
// leader. Sync is safe for concurrent use, also before Run.
func (d *Driver) Sync(ctx context.Context, r SyncRequest) (SyncReply, error) {
	if r.Verify {
		base.Signal(d.suspected)
	}
	timeout := d.opt.Clock.NewTimer(r.Wait)
	defer timeout.Stop()
	select {
	case <-d.started: // even the shortest wait begins a round
	default:
		select {
		case <-d.started:
		case <-d.done:
		case <-timeout.C:
			return SyncReply{Waiting: "the job is starting"}, nil
		case <-ctx.Done():
			return SyncReply{}, ctx.Err()
		}
	}
	if r.OnlyRequests && d.looksForRequests() && !d.opt.UntilIdle { // Only a round keeps a short run from ending.
		return d.settleRequests(ctx, timeout.C)
	}
	var round uint64
	var reply SyncReply
	err := d.Do(ctx, func(m *Machine, now time.Time) {
		if round = m.roundOf(r.Ticket); round == 0 {
			if r.Lists {
				m.rounds.listing = m.rounds.begun + 1
			}
			if r.Defaults {
				m.rounds.defaults = m.rounds.begun + 1
			}
			round = m.RequestSync(r.Edit, now)
		}
		reply.Ticket = m.ticket(round)
	})
	for err == nil {
		last := d.completed.Load()
		if last.round >= round {
			return last.reply, nil
		}
		select {
		case <-last.next:
		case <-timeout.C:
			err = d.Do(ctx, func(m *Machine, now time.Time) {
				reply.Waiting = m.waitingFor(round, now)
				m.skipUnreachable(now)
			})
			if err == nil && d.completed.Load().round < round {
				return reply, nil
			}
		case <-d.done:
			err = errTermEnded
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	// The last step of the term may have completed the round.
	if last := d.completed.Load(); round != 0 && last.round >= round {
		return last.reply, nil
	}
	if manifest := d.Manifest(); manifest.GetFinishedUs() != 0 {
		return SyncReply{Done: true, Manifest: manifest}, nil
	}
	return SyncReply{}, cmp.Or(ctx.Err(), errTermEnded)
}

var errTermEnded = base.WithKind(base.Retry, errors.New("the coordinator has stopped before the sync was done"))

// ticket identifies a round across terms.
func (m *Machine) ticket(round uint64) string { return fmt.Sprintf("%d.%d", m.manifest.Term, round) }

// roundOf returns the round of a ticket that this machine has issued, and otherwise 0.
func (m *Machine) roundOf(ticket string) uint64 {
	var term, round uint64
	_, err := fmt.Sscanf(ticket, "%d.%d", &term, &round)
	if err != nil || term != m.manifest.Term || round < 2 || round > m.rounds.wanted {
		return 0
	}
	return round
}

// waitingFor explains why a round is not done yet.
func (m *Machine) waitingFor(round uint64, now time.Time) string {
	manifest := m.manifest
	if !m.running() {
		return "the job is waiting for its workers"
	}
	if round > m.rounds.reached {
		if why := cmp.Or(m.sourceOutages(m.failingListings(now)).First(), m.copyDelay()); why != "" {
			return why
		}
	}
	build := checkpoint.SummarizeBuild(manifest)
	switch {
	case build == nil:
		return m.stepOfRound(round)
	case m.awaitsBuilds(round):
		return describeBuild(build)
	}
	// The round does not wait for the build, but a runaway query can hold up its barrier.
	return m.stepOfRound(round) + ", while " + describeBuild(build)
}

// stepOfRound says how far an unfinished round has got.
func (m *Machine) stepOfRound(round uint64) string {
	manifest := m.manifest
	if round > m.rounds.reached {
		return cmp.Or(m.unreadSource(), "the job is reading its input")
	}
	if manifest.Transaction != nil && manifest.Epoch >= m.rounds.epoch {
		why := "the job is reading the rest of a source transaction"
		if sources := manifest.Transaction.Sources; len(sources) > 0 {
			why += " in the log of " + checkpoint.LabelOf(manifest, sources[0])
		}
		return why
	}
	return "the job is committing a checkpoint"
}

func describeBuild(b *checkpoint.BuildSummary) string {
	const most = 3
	names, verb := strings.Join(b.Results[:min(most, len(b.Results))], ", "), "are"
	if len(b.Results) == 1 {
		verb = "is"
	} else if len(b.Results) > most {
		names += fmt.Sprintf(" and %d more", len(b.Results)-most)
	}
	return fmt.Sprintf("%s %s being built (%s)", names, verb, b.Progress)
}

// failingListings returns the outages of the discoveries that concern the open round.
func (m *Machine) failingListings(now time.Time) []ListingOutage {
	return slices.DeleteFunc(slices.Clone(m.listingOutages(now)), func(o ListingOutage) bool {
		isOfRound := m.rounds.unlisted[o.Source] != nil || m.rounds.skipped[o.Source] != ""
		return !isOfRound && slices.Contains(m.set.ListedOnEdit, o.Source)
	})
}

// sourceOutages describes the sources that cannot be read, and those that cannot be listed.
func (m *Machine) sourceOutages(unlisted []ListingOutage) Outages {
	all := Outages{}
	add := func(source, cause string) {
		all[source] = fmt.Sprintf("source %s is unreachable: %s", checkpoint.LabelOf(m.manifest, source), cause)
	}
	for _, w := range m.members {
		for _, o := range w.observed.load.GetOutages() {
			if w.assigned && !o.Sink && !o.OfCopy {
				add(o.Name, o.Error)
			}
		}
	}
	for _, o := range unlisted {
		add(o.Source, o.Error)
	}
	return all
}

// copyDelay says why the copy of some table is waiting, or returns "".
func (m *Machine) copyDelay() string {
	for _, w := range m.members {
		for _, o := range w.observed.load.GetOutages() {
			if w.assigned && o.OfCopy {
				return "the copy of a table is delayed: " + o.Error
			}
		}
	}
	return ""
}

// unreadSource describes a source that has yet to reach the end of the open round, or returns "".
func (m *Machine) unreadSource() string {
	for _, w := range m.members {
		source := checkpoint.LabelOf(m.manifest, w.progress.GetBehind())
		if source == "" {
			continue
		}
		if sinks := checkpoint.Congested(m.manifest); len(sinks) > 0 {
			return fmt.Sprintf("source %s is behind, and may be paused until %s has caught up", source,
				checkpoint.LabelOf(m.manifest, sinks[0]))
		}
		return fmt.Sprintf("source %s is being read", source)
	}
	if sources := slices.Sorted(maps.Keys(m.rounds.unlisted)); len(sources) > 0 {
		return fmt.Sprintf("source %s is being listed", checkpoint.LabelOf(m.manifest, sources[0]))
	}
	return ""
}
