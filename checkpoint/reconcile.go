package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// ResultKind is the kind of the table in which a sink with a key keeps the current rows of a
// changing result. The table has the name of the sink.
const ResultKind = "result"

// ResultOf returns the result table of a sink, or nil if it has none.
func ResultOf(manifest *pb.Manifest, sink string) *pb.Table {
	for _, t := range manifest.Tables {
		if t.Kind == ResultKind && t.Name == sink {
			return t
		}
	}
	return nil
}

// RowsInto returns the number of rows that an operator or sink has received in the run.
func RowsInto(manifest *pb.Manifest, name string) int64 {
	for _, o := range manifest.Operators {
		if o.Name == name {
			return o.RowsIn
		}
	}
	return 0
}

// Reconciles reports whether Reconcile has added an output.
func Reconciles(o *pb.Output) bool { return o.Truncate || len(o.Result) > 0 }

// Reconcile adds an output to manifest, which is being prepared, that writes all rows of a sink's result
// table again, if it has one. With truncate, the output first deletes all rows in the destination,
// and supersedes the sink's unpublished outputs. Schema describes the sink's rows.
//
// The output has a layout of its own. An ordered sink therefore gets it after all existing outputs
// and before all future ones, whichever groups publish them.
func Reconcile(manifest *pb.Manifest, sink string, schema []byte, truncate bool) {
	group := manifest.Groups[0].Id
	if owners := Owners(manifest); len(owners) > 0 {
		group = owners[0]
	}
	out := &pb.Output{
		Sink:     sink,
		Range:    GroupRange(group),
		Number:   manifest.Epoch + 1,
		Schema:   schema,
		Closed:   true,
		OpenedUs: max(manifest.StartedUs, manifest.CommittedUs),
		Group:    group,
		Layout:   manifest.Layout + 1,
		Truncate: truncate,
	}
	table := ResultOf(manifest, sink)
	for _, r := range References(manifest) {
		if table != nil && r.Table == table.Name {
			out.Result = append(out.Result, CopyReference(r))
		}
	}
	if !Reconciles(out) {
		return
	}
	if table != nil {
		table.Exclusive, table.Complete = truncate, table.Complete || truncate
	}
	manifest.Outputs = slices.DeleteFunc(manifest.Outputs, func(o *pb.Output) bool { return truncate && o.Sink == sink })
	for _, o := range manifest.Outputs {
		o.Closed = o.Closed || o.Sink == sink // newer rows must not precede the result
	}
	manifest.Outputs = append(manifest.Outputs, out)
	manifest.Epoch, manifest.Layout = out.Number, out.Layout+1
	dropUnreferenced(manifest)
}

// Replace is Reconcile with a truncate, for a sink whose input is being read again. It leaves the
// output open. The new rows join it, so that readers never see the destination empty.
func Replace(manifest *pb.Manifest, sink string, schema []byte) {
	Reconcile(manifest, sink, schema, true)
	manifest.Outputs[len(manifest.Outputs)-1].Closed = false
	manifest.Rewound = slices.DeleteFunc(manifest.Rewound, func(name string) bool { return name == sink })
}

// rewound returns the sinks whose destinations may differ from copied, an earlier manifest of current.
func rewound(current, copied *pb.Manifest) []string {
	sinks := slices.Concat(current.Rewound, copied.Rewound)
	for _, n := range slices.Concat(current.Described, copied.Described) {
		changed := current.Fingerprint != copied.Fingerprint && ResultOf(copied, n.Name) != nil
		if n.Publishes && (changed || RowsInto(current, n.Name) != RowsInto(copied, n.Name)) {
			sinks = append(sinks, n.Name)
		}
	}
	for _, o := range current.Outputs {
		if Reconciles(o) {
			sinks = append(sinks, o.Sink)
		}
	}
	slices.Sort(sinks)
	return slices.Compact(sinks)
}

// disown removes a clone's permission to delete rows, since it may publish to other destinations.
func disown(manifest *pb.Manifest) {
	manifest.Rewound = nil
	manifest.Outputs = slices.DeleteFunc(manifest.Outputs, Reconciles)
	for _, t := range manifest.Tables {
		t.Exclusive = false
	}
	dropUnreferenced(manifest)
}
