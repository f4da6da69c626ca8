// Package rowstore stores whole rows in keyed state.
package rowstore
