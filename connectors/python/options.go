package python

import (
	"maps"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/operators/python"
)

// Name is the name of the connector.
const Name = "python"

// Connector returns the connector for one table. Script is the file that declares the table, if
// there is one. The handler's module may be in the same folder.
func Connector(script, table string) option.Connector {
	d := &declaration{script: script, table: table}
	return option.Connector{Name: Name, Source: d.decodeSource, Sink: d.decodeSink}
}

// declaration is a table, whose options may be decoded many times.
type declaration struct {
	script, table string
	methods       sync.Map // source.methods by the name of the handler
}

// decode decodes the options that sources and sinks share, and those of one of them.
func (d *declaration) decode(v option.Value, own option.Fields) handler {
	h := handler{table: d.table, timeout: 30 * time.Second}
	fields := option.Fields{
		// The class, as in `mongo:Users` for the class Users in mongo.py.
		"handler": func(v option.Value) {
			var err error
			if h.class, err = python.NewHandler(v.Text(), d.script); err != nil {
				v.Errorf("%v", err)
			}
		},
		// The keyword arguments of the class, as in `args.url = '${URL}'`. They are strings.
		"args": &h.args,
		// The time limit for one call, or for one yield. Defaults to 30s.
		"timeout": positive(&h.timeout),
		// Any text. Change it when the table stands for another input or destination.
		"version": &h.version,
	}
	maps.Copy(fields, own)
	v.Decode(fields)
	if !v.Has("handler") {
		v.Errorf("the class is missing: add handler = 'module:Class'")
	}
	for name, value := range h.args {
		secret.NoteParameter("args."+name, value) // a message may quote only the password of a URL
	}
	return h
}

func (d *declaration) decodeSource(v option.Value) connectors.Source {
	s := source{pollEvery: 200 * time.Millisecond, discoverEvery: connectors.DefaultDiscoverEvery}
	s.handler = d.decode(v, option.Fields{
		// The columns of the rows.
		"columns": &s.columns,
		// The columns by which rows replace and delete one another. Defaults to the primary key.
		"key": &s.key,
		// The least time between two calls that find no rows. Defaults to 200ms.
		"poll_every": positive(&s.pollEvery),
		// How often the splits are listed. Defaults to 30s.
		"discover_every": positive(&s.discoverEvery),
	})
	methods, _ := d.methods.LoadOrStore(s.class.Name, sync.OnceValues(s.findMethods))
	s.methods = methods.(func() ([]string, error))
	return s
}

func (d *declaration) decodeSink(v option.Value) option.Sink {
	s := &sink{memory: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	s.handler = d.decode(v, option.Fields{
		// The columns by which rows replace and delete one another. Defaults to the primary key.
		"key": &s.key,
		// Whether the handler gets a list of dictionaries or a table of pyarrow.
		"rows": func(v option.Value) { s.takesArrow = v.OneOf("dicts", "arrow") == "arrow" },
	})
	s.child = s.newChild()
	return option.Sink{Committed: s}
}

// positive returns the decoder of a duration.
func positive(d *time.Duration) func(option.Value) {
	return func(v option.Value) {
		if *d = v.Duration(); *d <= 0 {
			v.Errorf("%s must be positive", v.Name)
		}
	}
}
