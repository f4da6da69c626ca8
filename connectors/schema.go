package connectors

import (
	"encoding/json"

	"github.com/apache/arrow-go/v18/arrow"
)

// Schema metadata keys. Their values are JSON, and are checkpointed with the source's schema.
const (
	keyMetadata       = "sabot.change_key"
	encodingMetadata  = "sabot.encodings"
	identityMetadata  = "sabot.identity"
	collationMetadata = "sabot.collation"
	jsonMetadata      = "sabot.json_collation"
	modifierMetadata  = "sabot.type_modifiers"
)

func annotate(s *arrow.Schema, key string, value any) *arrow.Schema {
	encoded, _ := json.Marshal(value) // it has only strings, numbers and booleans
	all := s.Metadata().ToMap()
	all[key] = string(encoded)
	return arrow.NewSchema(s.Fields(), new(arrow.MetadataFrom(all)))
}

func annotation[T any](s *arrow.Schema, key string) (value T, ok bool) {
	encoded, ok := s.Metadata().GetValue(key)
	ok = ok && json.Unmarshal([]byte(encoded), &value) == nil
	return value, ok
}

// KeepAnnotations returns s with the change key, encodings, identity, collations and type modifiers
// copied from another schema.
func KeepAnnotations(s, from *arrow.Schema) *arrow.Schema {
	keys := []string{keyMetadata, encodingMetadata, identityMetadata, collationMetadata, jsonMetadata, modifierMetadata}
	for _, key := range keys {
		if value, ok := annotation[json.RawMessage](from, key); ok {
			s = annotate(s, key, value)
		}
	}
	return s
}

// ChangeSchema returns the schema of a source that reads the changes of a table. Key lists the columns
// that identify a row, and is empty if rows may be duplicates.
func ChangeSchema(columns []arrow.Field, key []string) *arrow.Schema {
	return annotate(arrow.NewSchema(columns, nil), keyMetadata, key)
}

// ChangeKey returns the key of a ChangeSchema. For any other schema, ok is false.
func ChangeKey(s *arrow.Schema) (key []string, ok bool) { return annotation[[]string](s, keyMetadata) }

// WithDefaultCollation returns s with the default collation of the database that has the table, as
// types.WithCollation takes it. SQL applies it to the strings that it computes from other types.
func WithDefaultCollation(s *arrow.Schema, name string) *arrow.Schema {
	return annotate(s, collationMetadata, name)
}

// DefaultCollation returns the name that was passed to WithDefaultCollation, or "".
func DefaultCollation(s *arrow.Schema) string {
	name, _ := annotation[string](s, collationMetadata)
	return name
}

// WithJSONCollations returns s with the collation of the text that ->> extracts from each of some
// columns, by name.
func WithJSONCollations(s *arrow.Schema, collations map[string]string) *arrow.Schema {
	if len(collations) == 0 {
		return s
	}
	return annotate(s, jsonMetadata, collations)
}

// JSONCollations returns the collations that were passed to WithJSONCollations, or nil.
func JSONCollations(s *arrow.Schema) map[string]string {
	collations, _ := annotation[map[string]string](s, jsonMetadata)
	return collations
}

// WithEncodings returns s with the encodings that a source has inferred for its columns, by name.
// The engine passes them to Open in OpenRequest.Described.
func WithEncodings(s *arrow.Schema, encodings map[string]string) *arrow.Schema {
	return annotate(s, encodingMetadata, encodings)
}

// Encodings returns the encodings that were passed to WithEncodings, or nil.
func Encodings(s *arrow.Schema) map[string]string {
	encodings, _ := annotation[map[string]string](s, encodingMetadata)
	return encodings
}

// WithTypeModifiers returns s with the lengths and precisions that its types lack, such as the n of
// varchar(n). They are keyed by column name, and encoded like atttypmod in PostgreSQL. They only
// describe columns to clients, and may differ from one start of a job to the next.
//
// The modifiers are not part of the types, because widening a column would then change the identity
// of every statement that reads it, and rebuild its state.
func WithTypeModifiers(s *arrow.Schema, modifiers map[string]int32) *arrow.Schema {
	return annotate(s, modifierMetadata, modifiers)
}

// TypeModifiers returns the modifiers that were passed to WithTypeModifiers, or nil.
func TypeModifiers(s *arrow.Schema) map[string]int32 {
	modifiers, _ := annotation[map[string]int32](s, modifierMetadata)
	return modifiers
}
