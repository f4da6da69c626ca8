package buckets

import (
	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/run"
)

// docs/write/go.md: run.Buckets

type params struct{}

var words func(params) *sabot.Job
