package nosubstrait_test

import (
	"testing"

	_ "github.com/apache/iceberg-go/table/substrait"
	"github.com/substrait-io/substrait-go/v8/extensions"

	_ "github.com/sabot-stream/sabot/internal/base/nosubstrait"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// An upgrade of either library could undo the saving without any other symptom.
func TestIcebergUsesTheEmptyCollection(t *testing.T) {
	tier.Integration(t)
	c := extensions.GetDefaultCollectionWithNoError()
	if c.URILoaded(extensions.SubstraitDefaultURIPrefix + "functions_boolean.yaml") {
		t.Error("the standard functions have been loaded")
	}
	if !c.URILoaded("extension:apache.iceberg:functions_set") {
		t.Error("iceberg-go was initialized first, and has another collection")
	}
}
