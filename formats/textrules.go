package formats

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/codec/infer/exact"
)

// textRules says how the text of a value is read, beyond what its type says. Nested fields inherit the rules.
type textRules struct {
	zone       *calendar.Zone // of instants without an offset; nil: UTC
	isInferred bool           // see InferredColumn
}

// withRules returns a copy of the columns of a text format, with their rules.
func withRules(t Topic, columns []Column) []Column {
	var zone *calendar.Zone
	if t.TimeZone != "" {
		zone, _ = calendar.SQLZone(calendar.SettingZone(t.TimeZone)) // SET has checked it
	}
	columns = slices.Clone(columns)
	for i, c := range columns {
		columns[i].rules = textRules{zone: zone, isInferred: c.Metadata.FindKey(inferredKey) >= 0}
	}
	return columns
}

// inZone returns the instant that a valid time stands for in a zone, given the one that it stands for in UTC.
func inZone(zone *calendar.Zone, s string, inUTC int64) int64 {
	if !calendar.Convertible(inUTC) || strings.HasSuffix(s, "Z") {
		return inUTC
	}
	isPlain := len(s) == len(time.DateTime) && s[4] == '-' && s[13] == ':' && s[16] == ':'
	if isPlain { // The usual local time needs no second parser.
		return zone.Instant(inUTC)
	}
	if local, own, ok := calendar.ParseTimestampIn(s, zone); ok && own == zone {
		return zone.Instant(local)
	}
	return inUTC
}

// changedByInference returns why an inferred type cannot hold a value that it can parse, or "".
func (c *Column) changedByInference(s string, isJSONNumber bool) string {
	if !c.rules.isInferred || exact.Holds(c.Type, s, isJSONNumber) {
		return ""
	}
	return fmt.Sprintf("%.60q would change as a %s, the type that was inferred from earlier rows", s, types.Name(c.Type))
}
