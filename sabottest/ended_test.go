package sabottest_test

import (
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sabottest"
)

// If one input of a join has ended and the other has not, a killed job resumes and ends.
func TestKilledBetweenEndsOfInputs(t *testing.T) {
	tier.Integration(t)
	type member struct{ ID, Team int64 }
	type game struct{ Team, Points int64 }
	job := func() *sabot.Job {
		job := sabot.NewJob("games")
		teams := job.Source("members", sabottest.Source[member]()).KeyBy("id").Aggregate("teams", sabot.Max("team").As("team"))
		job.Source("games", sabottest.Source[game]()).KeyBy("team").SemiJoin("known", teams.KeyBy("team")).Final("final").
			Sink("out", sabottest.Sink[game]())
		return job
	}
	sabottest.CrashEverywhere(t, job, func(h *sabottest.Harness) {
		sabottest.Feed(h, "members", member{1, 7})
		sabottest.Feed(h, "games", game{7, 1}, game{8, 2}, game{7, 3}, game{7, 4})
		sabottest.Want(h, "out", game{7, 1}, game{7, 3}, game{7, 4})
	})
}
