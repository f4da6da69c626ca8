package request

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Request asks a job to do something once.
type Request struct {
	Number uint64 `json:"number"`
	ID     string `json:"id"` // random
	// Run is the run that the owner has looked at. A consent to a loss does not extend to later runs.
	Run string `json:"run,omitempty"`
	Action

	// AllowStateLoss and Existing mean the same as in run.Options. Without an action, they answer
	// for a new script, so the request waits for the next process.
	AllowStateLoss bool   `json:"allow_state_loss,omitempty"`
	Existing       string `json:"existing_output,omitempty"`
}

// Action is the change that a request asks for. Its parts take effect together, in one commit.
type Action struct {
	// These two parts are a client's, and the others are the owner's.
	Statements []Statement `json:"statements,omitempty"`
	Cancel     string      `json:"cancel,omitempty"` // the id of a request to undo, unless its views are built

	StartOver  bool     `json:"start_over,omitempty"`  // begin a new run with empty state
	Resnapshot []string `json:"resnapshot,omitempty"`  // tables and mirrors to read again
	Rebuild    []string `json:"rebuild,omitempty"`     // views and failed results to build again
	RepairRows []Rows   `json:"repair_rows,omitempty"` // rows of mirrored tables to read again
	Claim      bool     `json:"claim,omitempty"`       // take over the resources of another copy of the job
	Forget     []string `json:"forget,omitempty"`      // unused resources to stop tracking

	// Remove asks for the job's removal, to which Claim and Forget then apply; see package teardown.
	Remove     bool `json:"remove,omitempty"`
	DeleteRows bool `json:"delete_rows,omitempty"` // the removal also empties the destinations
}

// HasRemoval reports whether a log contains a removal, which may be settled.
func HasRemoval(log []Request) bool {
	return slices.ContainsFunc(log, func(r Request) bool { return r.Remove && r.ID != "" })
}

// IsTombstone reports whether the body of an object is a log that contains a removal.
func IsTombstone(body []byte) bool {
	var log []Request
	return json.Unmarshal(body, &log) == nil && HasRemoval(log)
}

// Statement is the text of one statement, without a semicolon.
type Statement struct {
	Text    string        `json:"text"`
	Zone    string        `json:"zone,omitempty"`    // as in plan.Client
	Follows string        `json:"follows,omitempty"` // likewise
	Path    plan.NameList `json:"path,omitempty"`    // likewise

	// If one of these is set, the job replaces Zone or Path with the default that it finds in its database. The
	// sender knows only the last listing, which may predate an ALTER DATABASE.
	IsDefaultZone bool `json:"is_default_zone,omitzero"`
	IsDefaultPath bool `json:"is_default_path,omitzero"`
}

// IsRepair reports whether the action has a part that only the owner may ask for.
func (a Action) IsRepair() bool { return len(a.flags())+len(a.RepairRows) > 0 }

// HasOnlyRows reports whether RepairRows is the only repair in the action.
func (a Action) HasOnlyRows() bool { return len(a.RepairRows) > 0 && len(a.flags()) == 0 }

func (a Action) flags() (flags []string) {
	if a.Remove {
		flags = append(flags, "sabot rm")
	}
	if a.DeleteRows {
		flags = append(flags, "--delete-rows")
	}
	if a.StartOver {
		flags = append(flags, "--fresh")
	}
	for _, table := range a.Resnapshot {
		flags = append(flags, "--resnapshot "+table)
	}
	for _, view := range a.Rebuild {
		flags = append(flags, "--rebuild "+view)
	}
	if a.Claim {
		flags = append(flags, "--claim")
	}
	for _, name := range a.Forget {
		flags = append(flags, "--forget "+name)
	}
	return flags
}

// HasOptions reports whether AllowStateLoss or Existing is set.
func (r Request) HasOptions() bool { return r.AllowStateLoss || r.Existing != "" }

// IsEmpty reports whether the request asks for nothing, as after Withdraw.
func (r Request) IsEmpty() bool {
	return !r.IsRepair() && !r.HasOptions() && len(r.Statements) == 0 && r.Cancel == ""
}

// String describes a request of the owner, mostly as the flags of sabot repair.
func (r Request) String() string {
	parts := r.flags()
	if r.Existing != "" {
		parts = append(parts, "--existing-output="+r.Existing)
	}
	if r.AllowStateLoss {
		parts = append(parts, "--allow-state-loss")
	}
	if len(r.RepairRows) > 0 {
		parts = append(parts, describeRows(r.RepairRows))
	}
	return strings.Join(parts, " ")
}

func describeRows(all []Rows) string {
	if len(all) > 1 {
		return fmt.Sprintf("reading rows of %d mirrored tables again", len(all))
	}
	if keys := all[0].Keys; len(keys) > 0 {
		return fmt.Sprintf("reading %s of %q again", english.Plural(len(keys), "row", ""), all[0].Source)
	}
	return fmt.Sprintf("copying %q again", all[0].Source)
}
