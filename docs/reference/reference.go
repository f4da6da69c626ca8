// Package reference embeds the generated files that the sabot command hands out. Run make reference
// to generate this folder's pages and schema again.
package reference

import _ "embed"

// JobFileSchema is the JSON Schema of job files.
//
//go:embed jobfile.schema.json
var JobFileSchema string
