package run

import "github.com/sabot-stream/sabot/internal/startup"

// The remedies with which refusals end.
const (
	undoHelp  = startup.UndoHelp
	drainHelp = startup.DrainHelp
	lossHelp  = startup.LossHelp
)
