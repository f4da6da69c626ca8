package jobview

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the view connector for SQL.
func Connector() option.Connector { return option.Connector{Name: "view", Source: decode} }

func decode(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		"job":          &s.Job,
		"view":         &s.View,
		"bucket":       &s.Bucket,
		"columns":      &s.Columns,
		"poll":         &s.Poll,
		"inserts_only": &s.InsertsOnly,
	})
	if s.Job == "" || s.View == "" {
		v.Errorf("%s needs the options job and view", v.Name)
	}
	return s
}
