// Package nosubstrait saves a program that links iceberg-go about 250 ms of startup time.
//
// While it is initialized, iceberg-go parses and validates the definitions of all standard
// functions of Substrait. It needs them only for row filters, which Sabot does not use. Importing
// this package replaces them with an empty collection, so that a row filter would fail with an
// error. The change affects the whole process: only Sabot's own programs import it, never a
// library.
//
// The language specification initializes packages in the order of their import paths, as far as
// their imports allow. This package therefore precedes substrait-go/v8/expr, for which iceberg-go
// has to wait.
//
// A replace directive for a patched module would avoid go:linkname, but would break go install.
package nosubstrait

import (
	"strings"
	"sync"
	_ "unsafe" // for go:linkname

	"github.com/substrait-io/substrait-go/v8/extensions"
)

//go:linkname defaultCollection github.com/substrait-io/substrait-go/v8/extensions.getDefaultCollectionOnce
var defaultCollection func() (*extensions.Collection, error)

func init() {
	defaultCollection = sync.OnceValues(func() (*extensions.Collection, error) {
		c := &extensions.Collection{} // unusable before the first call of Load
		return c, c.Load("none", strings.NewReader("urn: extension:sabot:none"))
	})
}
