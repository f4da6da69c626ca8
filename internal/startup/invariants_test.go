package startup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var invariants = []struct {
	name  string
	check func(trial) error
}{
	{"the attempts end", trial.checkAttemptsEnd},
	{"each request is settled once, or stays pending", trial.checkSettledOnce},
	{"no request is refused or undone for the fault of another", trial.checkBlame},
	{"no irreplaceable state is dropped without consent", trial.checkConsent},
	{"an outage changes nothing", trial.checkOutage},
	{"the job keeps running", trial.checkRunning},
}

// TestInvariants plays the combinations of up to two failures and two requests, each with and
// without an outage, and with each author of the failing views. Only the full tier has time for them all. A failing case is printed in the
// format of the files in testdata.
func TestInvariants(t *testing.T) {
	// The strides are primes, so that a sample includes all values of each dimension.
	stride := tier.Pick(457, tier.Scale(89, 1))
	number := 0
	for _, failures := range upToTwo(failureKinds) {
		var sample []combination
		for _, c := range combinations(failures) {
			if number++; number%stride == 0 {
				sample = append(sample, c)
			}
		}
		if sample == nil {
			continue
		}
		names := []string{"failing"}
		for _, f := range failures {
			names = append(names, f.name)
		}
		t.Run(strings.Join(names, "-"), func(t *testing.T) {
			t.Parallel()
			jobs := map[string]*world{}
			for _, c := range sample {
				play := func(c combination, withoutOutage *trial) trial {
					if jobs[c.job()] == nil {
						jobs[c.job()] = newJobWorld(t, c.job())
					}
					return runTrial(t, c, jobs[c.job()], withoutOutage)
				}
				plain := play(c, nil)
				play(c, &plain)
				if c.author == "client" {
					c.author = "script"
					compareAuthors(t, plain, play(c, nil))
				}
			}
		})
	}
}

// compareAuthors fails if the outcome of a combination depends on who has created its views.
func compareAuthors(t *testing.T, ofClient, ofScript trial) {
	got, want := ofClient.describeOutcome(), ofScript.describeOutcome()
	if !slices.Equal(got, want) {
		t.Fatalf("got %q for a client's views, but %q for the script's\n\njob\n%s\n----\n\nattempts\n%s\n----\n%s\n%s",
			got, want, ofClient.job(), ofClient.events(false), ofClient.tell(""), ofScript.tell(""))
	}
}

// describeOutcome lists the fates of the requests and the results.
func (tr trial) describeOutcome() (lines []string) {
	for _, o := range tr.outcomes() {
		lines = append(lines, fmt.Sprintf("%s is refused: %t", o.GetId(), o.GetRefusal() != ""))
	}
	for _, r := range tr.before.Results {
		// If a first build fails, a client is still waiting for its statement, which is undone.
		isNew := func(f failureKind) bool { return f.isNew && f.name == r.Name }
		if slices.ContainsFunc(tr.failures, isNew) {
			continue
		}
		// A start may rebuild a view for a migration, or leave the discovery to the reader.
		fate := strings.Replace(fateOf(r.Name, tr.before, tr.last), "is built again", "continues", 1)
		lines = append(lines, r.Name+" "+fate)
	}
	slices.Sort(lines)
	return lines
}

// A trial is a combination that has been played.
type trial struct {
	combination
	*world
	before        *pb.Manifest
	withoutOutage *trial // nil unless this trial has an outage
}

// runTrial plays a combination in a copy of its job, and checks all invariants.
func runTrial(t *testing.T, c combination, job *world, withoutOutage *trial) trial {
	tr := trial{combination: c, world: job.fork(t), before: job.last, withoutOutage: withoutOutage}
	events := c.events(withoutOutage != nil)
	story := tr.tell(events)
	for _, invariant := range invariants {
		if err := invariant.check(tr); err != nil {
			t.Fatalf("%q is violated: %v\n\njob\n%s\n----\n\nattempts\n%s\n----\n%s", invariant.name, err, c.job(),
				events, story)
		}
	}
	return tr
}

// outcomes returns the outcome of each of the combination's requests, or nil if it is pending.
func (tr trial) outcomes() (all []*pb.Outcome) {
	ofOwner, ofClients := 0, 0
	for _, r := range tr.requests {
		if r.isOfOwner() {
			ofOwner++
			all = append(all, request.Owner.OutcomeOf(tr.last, fmt.Sprint("o", ofOwner)))
		} else {
			ofClients++
			all = append(all, request.Clients.OutcomeOf(tr.last, fmt.Sprint("c", ofClients)))
		}
	}
	return all
}

func (tr trial) isRunning() bool { return tr.starts[len(tr.starts)-1].err == nil }

func (tr trial) checkAttemptsEnd() error {
	for _, s := range tr.starts {
		if len(s.attempts) >= maxTries {
			return fmt.Errorf("a start has made %d attempts", len(s.attempts))
		}
	}
	if tr.starts[len(tr.starts)-1].MoreRequests {
		return fmt.Errorf("requests still ask for another start after %d", len(tr.starts))
	}
	return nil
}

func (tr trial) checkSettledOnce() error {
	outcomes := map[string]int{}
	for _, s := range tr.starts {
		for _, o := range s.outcomes {
			outcomes[o.Id]++
		}
	}
	logs := map[request.Log][]request.Request{request.Owner: tr.ofOwner, request.Clients: tr.ofClients}
	for log, requests := range logs {
		for _, r := range requests {
			wasSettled, isSettled := log.IsSettled(tr.before, r), log.IsSettled(tr.last, r)
			switch n := outcomes[r.ID]; {
			case n > 1:
				return fmt.Errorf("%s has %d outcomes", r.ID, n)
			case wasSettled && n == 1 && !isRefusal(log.OutcomeOf(tr.last, r.ID)): // Only an undo may follow.
				return fmt.Errorf("%s is accepted again", r.ID)
			case !wasSettled && isSettled != (n == 1):
				return fmt.Errorf("the manifest and the starts disagree on whether %s is settled", r.ID)
			case !isSettled && tr.isRunning():
				return fmt.Errorf("%s is pending, but the job asks for no further start", r.ID)
			}
		}
	}
	return nil
}

func (tr trial) checkBlame() error {
	for i, o := range tr.outcomes() {
		if r := tr.requests[i]; r.isSound && o.GetRefusal() != "" && !tr.excuses(r, o) {
			return fmt.Errorf("%s is refused", o.Id)
		}
	}
	for _, f := range tr.failures {
		if f.name == "crashing" { // Nothing shows which build has caused the crashes.
			return nil
		}
	}
	if fate := fateOf("innocent", tr.before, tr.last); fate != "continues" {
		return fmt.Errorf("the view innocent %s", fate)
	}
	return nil
}

// excuses reports whether a sound request has failed in a part of its own work.
func (tr trial) excuses(r requestKind, o *pb.Outcome) bool {
	if !r.isOfOwner() {
		return false
	}
	return strings.Contains(o.GetRefusal(), "does not respond") // Its sender must repeat it after the outage.
}

func (tr trial) checkRunning() error { return tr.starts[len(tr.starts)-1].err }

func (tr trial) checkConsent() error {
	irreplaceable := []string{"sums", "maxima", "minima"}
	for i, o := range tr.outcomes() {
		if r := tr.requests[i]; o != nil && !isRefusal(o) && r.givesUp != "" {
			irreplaceable = slices.DeleteFunc(irreplaceable, func(view string) bool { return view == r.givesUp })
		}
	}
	maySetAside := map[string]bool{}
	for _, f := range tr.failures {
		if f.input == "stream" {
			irreplaceable = append(irreplaceable, f.name)
			maySetAside[f.name] = true
		}
	}
	for _, view := range irreplaceable {
		fate := fateOf(view, tr.before, tr.last)
		if fate == "continues" {
			continue
		}
		pin := checkpoint.PinOf(tr.last, resultNamed(tr.last, view).GetFailure().GetSavepoint())
		if !maySetAside[view] || pin == nil {
			return fmt.Errorf("the view %s %s", view, fate)
		}
		if _, _, err := tr.store.Bucket.Stat(tr.t.Context(), tr.store.Paths.Copy(pin)); err != nil {
			return fmt.Errorf("look for the savepoint of %s: %w", view, err)
		}
	}
	return nil
}

// checkOutage compares the job after an outage with one that has had none. It may have missed a
// retry, and refused a repair that needed the input.
func (tr trial) checkOutage() error {
	plain := tr.withoutOutage
	if plain == nil {
		return nil
	}
	if plain.isRunning() && !tr.isRunning() {
		return errors.New("the job does not recover")
	}
	for _, name := range tr.lostResults() {
		if !slices.Contains(plain.lostResults(), name) {
			return fmt.Errorf("%s is removed or set aside only because of the outage", name)
		}
	}
	wanted := plain.outcomes()
	for i, o := range tr.outcomes() {
		if wanted[i] == nil || tr.excuses(tr.requests[i], o) || tr.excuses(tr.requests[i], wanted[i]) {
			continue
		}
		if o == nil || isRefusal(o) != isRefusal(wanted[i]) {
			return fmt.Errorf("%s has another outcome without the outage", wanted[i].Id)
		}
	}
	return nil
}

// lostResults returns the results that some start has removed or set aside.
func (tr trial) lostResults() (names []string) {
	for _, s := range tr.starts {
		for _, was := range s.before.GetResults() {
			is := resultNamed(s.Manifest, was.Name)
			if s.err == nil && was.Failure == nil && (is == nil || is.Failure != nil) {
				names = append(names, was.Name)
			}
		}
	}
	return names
}
