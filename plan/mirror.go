package plan

// Mirror describes the copy of a database, as of the last listing of its tables.
type Mirror struct {
	Name   string        `json:"name"`
	Tables []MirrorTable `json:"tables,omitempty"` // by schema and name
}

// MirrorTable is a table that a mirror copies, has set aside, or has copied until it was dropped.
type MirrorTable struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
	// Source and Sink name its nodes. The plan has them only while the table is being mirrored.
	Source string `json:"source"`
	Sink   string `json:"sink"`
	// Problem says why the table is set aside, and what to do. It is empty for any other table.
	Problem string `json:"problem,omitempty"`
	// The destination keeps the tables and columns that the source has dropped.
	Dropped        bool     `json:"dropped,omitempty"`
	DroppedColumns []string `json:"dropped_columns,omitempty"`
}
