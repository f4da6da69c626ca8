package connectors

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
)

// Identity identifies the table, topic or stream at a connector's Location. Names can be reused and
// changed, so it holds the ids that the other system assigns. Only the fields that a connector sets
// are compared.
//
// A source attaches its identity to the schema from Describe; see WithIdentity. A sink returns it from
// Inspect. The engine records both, and compares them at every start. A connector gets the record back
// in its requests, and calls Compare whenever it sees another version of its table or schema.
type Identity struct {
	Objects []Object `json:"objects,omitempty"`
	Fields  []Field  `json:"fields,omitempty"`
	// LastOutput is for a transactional sink. It is the highest OutputID.Number that the destination has
	// from this run and sink, 0 if it has none, and nil if it cannot tell. Every successful Publish must
	// count, even if it has changed no row. In the engine's record, it is a number that the destination is
	// known to have reached.
	LastOutput *uint64 `json:"last_output,omitempty"`
}

// Object is something that can be replaced by another of the same name, such as a table or a topic.
type Object struct {
	Name string `json:"name"` // for messages, and to match objects: `topic "orders"`
	ID   string `json:"id"`
}

// Field is a column, or a field at any depth, whose id survives a rename.
type Field struct {
	// Path has the names of the column and of the struct fields that lead to it. Lists and maps add no name.
	// In the engine's record, these are the names that the job uses.
	Path []string `json:"path"`
	ID   string   `json:"id"` // unique within the Identity
}

// IDOf returns the id of the field with the given path.
func (i Identity) IDOf(path ...string) (id string, ok bool) {
	k := slices.IndexFunc(i.Fields, func(f Field) bool { return slices.Equal(f.Path, path) })
	if k < 0 {
		return "", false
	}
	return i.Fields[k].ID, true
}

func (i Identity) fieldIDs() map[string]bool {
	ids := make(map[string]bool, len(i.Fields))
	for _, f := range i.Fields {
		ids[f.ID] = true
	}
	return ids
}

// Compare returns an error as from Changed unless now continues the recorded identity i. Every
// field in the schema used must still exist, under any name. The schema may be nil.
func (i Identity) Compare(now Identity, used *arrow.Schema) error {
	for _, was := range i.Objects {
		k := slices.IndexFunc(now.Objects, func(o Object) bool { return o.Name == was.Name })
		if k >= 0 && now.Objects[k].ID != was.ID {
			return Changed(Replaced, was.Name, fmt.Sprintf("it was %s, and is %s", was.ID, now.Objects[k].ID))
		}
	}
	if i.LastOutput != nil && now.LastOutput != nil && *now.LastOutput < *i.LastOutput {
		return Changed(Diverged, "the destination", fmt.Sprintf("it had the rows up to checkpoint %d, and no longer does",
			*i.LastOutput))
	}
	if used == nil || len(now.Fields) == 0 {
		return nil
	}
	exists := now.fieldIDs()
	for _, f := range i.Fields {
		if exists[f.ID] || !hasPath(arrow.StructOf(used.Fields()...), f.Path) {
			continue
		}
		detail := ""
		if _, again := now.IDOf(f.Path...); again {
			detail = "another one has its name now"
		}
		return Changed(Dropped, fmt.Sprintf("column %q", strings.Join(f.Path, ".")), detail)
	}
	return nil
}

// HasOutputs reports whether the destination is known to have had an output of the run.
func (i Identity) HasOutputs() bool { return i.LastOutput != nil && *i.LastOutput > 0 }

// hasPath reports whether a type has the field with the given path.
func hasPath(t arrow.DataType, path []string) bool {
	if len(path) == 0 {
		return true
	}
	switch t := t.(type) {
	case *arrow.StructType:
		f, ok := t.FieldByName(path[0])
		return ok && hasPath(f.Type, path[1:])
	case *arrow.MapType:
		return hasPath(t.ItemType(), path) || hasPath(t.KeyType(), path)
	case arrow.ListLikeType:
		return hasPath(t.Elem(), path)
	}
	return false
}

// Update returns the record that follows i, once Compare has accepted now. A renamed field keeps its
// recorded name, and gets the new one too unless the job knows another field by it. Dropped fields are
// forgotten.
func (i Identity) Update(now Identity) Identity {
	next := Identity{Objects: slices.Clone(now.Objects), Fields: slices.Clone(i.Fields), LastOutput: i.LastOutput}
	for _, was := range i.Objects {
		if !slices.ContainsFunc(now.Objects, func(o Object) bool { return o.Name == was.Name }) {
			next.Objects = append(next.Objects, was)
		}
	}
	slices.SortFunc(next.Objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	if len(now.Fields) == 0 {
		return next
	}
	exists := now.fieldIDs()
	next.Fields = slices.DeleteFunc(next.Fields, func(f Field) bool { return !exists[f.ID] })
	named := map[string]bool{}
	for _, f := range next.Fields {
		named[strings.Join(f.Path, "\x00")] = true
	}
	for _, f := range now.Fields {
		if !named[strings.Join(f.Path, "\x00")] {
			next.Fields = append(next.Fields, f)
		}
	}
	return next
}

// WithIdentity returns s with the identity of its source. The recorded identity comes back in
// Known.Schema and OpenRequest.Described.
func WithIdentity(s *arrow.Schema, identity Identity) *arrow.Schema {
	return annotate(s, identityMetadata, identity)
}

// IdentityOf returns the identity that was passed to WithIdentity, or the zero value. s may be nil.
func IdentityOf(s *arrow.Schema) (identity Identity) {
	if s != nil {
		identity, _ = annotation[Identity](s, identityMetadata)
	}
	return identity
}

// ChangeKind says how something that a job depends on has changed.
type ChangeKind uint8

// The kinds of change.
const (
	Replaced   ChangeKind = iota // another object has the same name
	Diverged                     // a restore, rollback or failover has removed history that the job has seen
	Dropped                      // a column or field that the job uses is gone
	Renamed                      // it has another name, and the connector can address it only by name
	Retyped                      // it has a type whose values the job cannot convert
	Altered                      // DDL has changed a table's key or its values, and its change log does not show how
	Incomplete                   // a change log lacks changes that the job has not read
)

// ConcernsColumn reports whether the subject of such a change is a column or a field.
func (k ChangeKind) ConcernsColumn() bool { return k == Dropped || k == Renamed || k == Retyped }

// ChangeError reports a change in another system that a connector cannot follow. The engine reads a
// captured table again if that loses nothing. Otherwise it fails the affected results, and adds the remedy.
type ChangeError struct {
	Kind    ChangeKind
	Subject string // such as `table "orders"`
	Detail  string // the evidence; may be empty
	// Source is for a LogReader with several tables. It is the CapturedTable.Name of the only one that
	// the change concerns, or empty if it concerns all.
	Source string
	Column string // see ChangedColumn
}

// Changed returns a *ChangeError, wrapped in an error of kind Invalid. A connector calls it for a change
// that Identity.Compare cannot see, such as a position that is not in the server's history.
func Changed(kind ChangeKind, subject, detail string) error {
	return base.WithKind(base.Invalid, &ChangeError{Kind: kind, Subject: subject, Detail: detail})
}

// ChangedColumn is Changed for a column of a captured table. The engine then knows which statements
// the change concerns.
func ChangedColumn(kind ChangeKind, column, subject, detail string) error {
	return base.WithKind(base.Invalid, &ChangeError{Kind: kind, Column: column, Subject: subject, Detail: detail})
}

// LosesLog reports whether a log no longer continues the position of any of its tables.
func (e *ChangeError) LosesLog() bool {
	return e.Source == "" && (e.Kind == Incomplete || e.Kind == Diverged)
}

func (e *ChangeError) Error() string {
	text := e.Subject + [...]string{
		Replaced:   " has been replaced",
		Diverged:   " has been restored or rolled back to another history",
		Dropped:    " has been dropped",
		Renamed:    " has been renamed",
		Retyped:    " has changed its type",
		Altered:    " has been altered",
		Incomplete: " is incomplete",
	}[e.Kind]
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return text
}
