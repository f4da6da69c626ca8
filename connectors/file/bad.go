package file

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// badRecord describes a record that cannot be read, and names the setting of the source that may
// fix it.
func badRecord(rec []byte, line int64, err error) connectors.BadRecord {
	bad := connectors.BadRecord{
		Raw:      slices.Clone(rec[:min(len(rec), keepRaw)]),
		Position: fmt.Sprintf("line %d", line),
		Reason:   err.Error(),
		Remedy:   "describe the format of the files (format and csv in a job file, Format and CSV in Go)",
	}
	if b := formats.AsBad(err); b != nil && b.Column != "" {
		bad.Column, bad.Remedy = b.Column, b.Remedy
	}
	return bad
}
