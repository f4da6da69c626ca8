// Package changelog converts between retraction, upsert and append-only streams.
package changelog
