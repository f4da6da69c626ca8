package connectors

import "github.com/dustin/go-humanize/english"

// Omission describes the input that is missing from a result. It includes the omissions of the
// results that this one reads, also in other jobs. The zero value means that nothing is missing.
type Omission struct {
	// Rows counts the rows that fail now, and the dead letters that no replay has accepted.
	Rows int64 `json:"rows,omitempty"`
	// Reason is the most frequent cause of these failures. It may quote a row.
	Reason string `json:"reason,omitempty"`
	// Late counts the rows that were dropped because they came after the watermark.
	Late int64 `json:"late,omitempty"`
	// Gaps counts the files that are set aside, and the ranges of expired input that were skipped.
	Gaps int64 `json:"gaps,omitempty"`
	// Uncertain means that further rows may be missing. Only the newest checkpoint of a job has
	// counts, and the result stems from an earlier one. It is also set while a followed view has
	// failed.
	Uncertain bool `json:"uncertain,omitempty"`
}

// Warnings returns the messages for a reader of the result, such as "view shop.totals".
func (o Omission) Warnings(result string) (warnings []string) {
	omits := func(n int64, noun string) string { return result + " omits " + english.Plural(int(n), noun, "") }
	if o.Late > 0 {
		warnings = append(warnings, omits(o.Late, "late row")+" that came after the watermark")
	}
	if o.Gaps > 0 {
		warnings = append(warnings, omits(o.Gaps, "part")+" of its input that could not be read")
	}
	if o.Rows > 0 {
		text := omits(o.Rows, "row") + " that its job could not process"
		if o.Reason != "" {
			text += ": " + o.Reason
		}
		return append(warnings, text)
	}
	if o.Uncertain {
		warnings = append(warnings, result+" may omit rows that could not be processed at the time")
	}
	return warnings
}
