package startup

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// Every start compares the connectors' identities with the recorded identities; see
// connectors.Identity. A source's record is part of its schema. A sink's record is a pb.SinkRecord;
// see sinkChecker.

// follow continues a recorded identity with the one that the source has described.
func (s *Source) follow(recorded connectors.Identity) {
	s.recorded, s.found = recorded, connectors.IdentityOf(s.Schema)
	if next := recorded.Update(s.found); !reflect.DeepEqual(next, s.found) {
		s.Schema = connectors.WithIdentity(s.Schema, next)
	}
}

// recordedIdentity returns the identity that a source must continue. If an unused column of a
// captured table has been replaced, a new statement means the column that has the name now.
func (d *inputDescriber) recordedIdentity(n *plan.Node, known, now *arrow.Schema) connectors.Identity {
	recorded, found := connectors.IdentityOf(known), connectors.IdentityOf(now)
	was, capture := d.was.Node(n.Name), connectors.OfSource(n.Impl).Capture
	if was == nil || capture == nil || !capture.CopiesAgain {
		return recorded
	}
	recorded.Fields = slices.DeleteFunc(slices.Clone(recorded.Fields), func(f connectors.Field) bool {
		id, exists := found.IDOf(f.Path...)
		return exists && id != f.ID && was.ColumnIndex(f.Path[0]) < 0
	})
	return recorded
}

// compareSources fails if a source has changed in a way that the job cannot follow. Otherwise it updates
// the records in the manifest.
func (a *analysis) compareSources() error {
	if a.intent.Drain || a.Manifest.Ended { // no more input is read
		return nil
	}
	var errs []error
	for _, n := range a.Graph.Stages[0].Sources {
		if n.Spec.Mirror != nil { // its reader copies a table again that has been replaced
			continue
		}
		name, caps := n.Spec.Name, connectors.OfSource(n.Spec.Impl)
		table := n.Spec.QualifiedName()
		info := a.input.source(name)
		next := connectors.IdentityOf(info.Schema)
		err := info.recorded.Compare(info.found, n.Out.Columns)
		// A changelog cannot skip, because its stored rows would stay.
		if isReplaced(err) && n.Spec.Source.SkipLost && !caps.IsChangelog() {
			a.thenNotice("Source %q: %v. The job reads on from what is there now.", table, err)
			next, err = info.found, nil
		}
		if isReplaced(err) && caps.Capture != nil && caps.Capture.CopiesAgain {
			next, err = info.found, nil
		}
		if err == nil {
			err = a.recordSource(checkpoint.SourceOf(a.Manifest, name), next, connectors.TypeModifiers(info.Schema))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("source %q (%s): %w", table, n.Spec.At, caps.Advise(err, table)))
		}
	}
	return errors.Join(errs...)
}

func isReplaced(err error) bool {
	change, ok := errors.AsType[*connectors.ChangeError](err)
	return ok && change.Kind == connectors.Replaced
}

// recordSource updates the parts of a committed schema that may change within a run.
func (a *analysis) recordSource(source *pb.Source, identity connectors.Identity, modifiers map[string]int32) error {
	recorded, err := schemacodec.Decode(source.Schema)
	if err != nil {
		return err
	}
	schema := recorded
	if !reflect.DeepEqual(connectors.IdentityOf(schema), identity) {
		schema = connectors.WithIdentity(schema, identity)
	}
	if !maps.Equal(connectors.TypeModifiers(schema), modifiers) {
		schema = connectors.WithTypeModifiers(schema, modifiers)
	}
	if schema != recorded {
		source.Schema, a.MustCommit = schemacodec.Encode(schema), true
	}
	return nil
}
