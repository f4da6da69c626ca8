package plan

// Binding records the result of binding a statement, and digests of everything on which that result
// depends. While both digests match, a start takes the statement from the stored plan without
// binding its text. This is the "verifying trace" of Mokhov et al., Build Systems à la Carte.
type Binding struct {
	Statement string      `json:"statement"` // digest of the executable, the script and the statement
	Names     []BoundName `json:"names"`     // in the order in which the binder looked them up
	Inputs    string      `json:"inputs"`    // digest of the tables that Names denoted

	Schema  []byte        `json:"schema"` // of its result, in Arrow's IPC format
	Columns []BoundColumn `json:"columns"`
	QueryTraits
}

// BoundName is the name of a table or view that a statement needs.
type BoundName struct {
	Parts []Identifier `json:"parts"`
	// Within is the key of the plain view whose query has the name. It may be empty.
	Within string `json:"within,omitempty"`
	// IsMentioned is set if the statement itself has the name, and not only a plain view that it reads.
	IsMentioned bool `json:"mentioned,omitzero"`
	IsScanned   bool `json:"scanned,omitzero"` // false for a plain view, or in an unused WITH query
}

// BoundColumn is a column of a statement's result.
type BoundColumn struct {
	Value
	// If the column is a copy of a table's column, Name is the position of that table in
	// Binding.Names, from 1, and Index is that of its column, from 0.
	Name  int `json:"name,omitzero"`
	Index int `json:"index,omitzero"`
}

// QueryTraits describe a statement before its optimization.
type QueryTraits struct {
	HasStar        bool              `json:"star,omitzero"`
	HasJoin        bool              `json:"join,omitzero"`
	HasAggregate   bool              `json:"aggregate,omitzero"`
	HasTop         bool              `json:"top,omitzero"`
	HasTimeWindow  bool              `json:"time_window,omitzero"`
	JSONCollations map[string]string `json:"json_collations,omitzero"` // as in Relation
	Collation      string            `json:"collation,omitzero"`       // likewise
	ImplicitClock  bool              `json:"implicit_clock,omitzero"`  // likewise
	Zones          ZoneUse           `json:"zones,omitzero"`
	RenamedRows    []RenamedRow      `json:"renamed_rows,omitzero"`
}
