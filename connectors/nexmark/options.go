package nexmark

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector returns the connector "nexmark" of SQL.
func Connector() option.Connector { return option.Connector{Name: "nexmark", Source: decode} }

func decode(v option.Value) connectors.Source {
	var s Source
	var seed, rate int64
	v.Decode(option.Fields{
		"table":        (*string)(&s.Table),
		"events":       &s.Events,
		"seed":         &seed,
		"splits":       &s.Splits,
		"rate":         &rate,
		"out_of_order": &s.OutOfOrder,
		"columns":      func(option.Value) {}, // the generator has fixed columns
	})
	s.Seed, s.Rate = uint64(seed), float64(rate)
	return s
}
