package jobfile

import (
	"time"

	"github.com/sabot-stream/sabot"
)

func _(orders, payments, readings *sabot.Stream) {
	// docs/reference/jobfile.md: spend :=
	// docs/reference/jobfile.md: .As("mean")
	// docs/reference/jobfile.md: steps :=
	// docs/reference/jobfile.md: LeftJoin
	_, _ = spend, steps
}
