package plan

// ArrivalSpec adds columns that describe the arrival of append-only rows. Either may be empty.
type ArrivalSpec struct {
	Time string `json:"time,omitzero"` // the job's clock; it follows the input's columns
	// Position is a number that ascends within each split. It precedes the input's columns, so an
	// operator that breaks ties by all columns compares it first. Rows that no split has are
	// numbered as they pass.
	Position string `json:"position,omitzero"`
	Reversed bool   `json:"reversed,omitzero"` // Position descends instead
}

func (s ArrivalSpec) describe(n *Node) { n.Kind, n.Arrival = KindArrival, &s }

// ArrivalColumn is the temporary ArrivalSpec.Position that the planner adds for Notes.NeedsArrival.
const ArrivalColumn = ":arrival"
