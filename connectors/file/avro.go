package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

var errNoAvro = invalidf("this program does not include Avro files: set the field Avro of the Source or Sink to " +
	"avro.Files{}, from the package formats/avro; for SQL, pass file.Connector(avro.Files{})")

// avroSchema returns the declared columns, or else the columns of the file.
func (s Source) avroSchema(path string, in input) (*arrow.Schema, error) {
	if s.Avro == nil {
		return nil, errNoAvro
	}
	if declared, err := s.declared(); declared != nil || err != nil {
		return declared, err
	}
	schema, err := s.container().Describe(io.NewSectionReader(in, 0, in.Size()))
	return schema, readError(path, err)
}

// withAvroIdentity returns schema with the identity of the source's Avro files, if it has any. Every
// new file adds to the record, because a single file may have the only link in a chain of aliases.
func (s Source) withAvroIdentity(ctx context.Context, known *connectors.Known, schema *arrow.Schema,
	files []connectors.Split) *arrow.Schema {
	var identity connectors.Identity
	isKnown := map[connectors.SplitID]bool{}
	if known != nil {
		identity = connectors.IdentityOf(known.Schema)
		for _, file := range known.Splits {
			isKnown[file.ID] = len(identity.Fields) > 0
		}
	}
	files = slices.DeleteFunc(slices.Clone(files), func(file connectors.Split) bool {
		f, _ := formatOf(string(file.ID), s.Format)
		return f != Avro || isKnown[file.ID]
	})
	slices.Reverse(files) // the last file names the record
	for _, found := range s.avroIdentities(ctx, files) {
		if identity.Objects == nil {
			identity.Objects = found.Objects
		}
		for _, f := range found.Fields {
			if !slices.ContainsFunc(identity.Fields, func(other connectors.Field) bool { return other.ID == f.ID }) {
				identity.Fields = append(identity.Fields, f)
			}
		}
	}
	if len(identity.Fields) == 0 {
		return schema
	}
	return connectors.WithIdentity(schema, identity)
}

// avroIdentities returns the distinct identities of the files, in the order of the first file that has each.
func (s Source) avroIdentities(ctx context.Context, files []connectors.Split) (distinct []connectors.Identity) {
	s.Schema, s.Like = nil, nil
	for group := range slices.Chunk(files, maxConcurrentOpens) {
		found := make([]connectors.Identity, len(group))
		var reading sync.WaitGroup
		for i, file := range group {
			reading.Go(func() {
				if own, err := s.schemaOf(ctx, string(file.ID), Avro); err == nil { // else its reader reports it
					found[i] = connectors.IdentityOf(own)
				}
			})
		}
		reading.Wait()
		for _, own := range found {
			isSame := func(other connectors.Identity) bool { return reflect.DeepEqual(other, own) }
			if !slices.ContainsFunc(distinct, isSame) {
				distinct = append(distinct, own)
			}
		}
	}
	return distinct
}

// avroTopic describes the records of Avro files to their format.
func avroTopic(declared *arrow.Schema, req connectors.OpenRequest) formats.Topic {
	t := formats.Topic{Columns: declared, Described: req.Described, RowLimit: req.RowLimit}
	if declared != nil && req.Described != nil { // with a declared schema, extra fields are not reported
		t.Described = connectors.KeepAnnotations(arrow.NewSchema(nil, nil), req.Described)
	}
	return t
}

func (s Source) openAvro(path string, in input, schema *arrow.Schema, req connectors.OpenRequest,
	at connectors.Position) (
	connectors.Reader, error) {
	if s.Avro == nil {
		return nil, errNoAvro
	}
	declared, err := s.declared()
	if err != nil {
		return nil, err
	}
	topic := avroTopic(declared, req)
	topic.Known = s.known
	if s.Debezium {
		topic.Described = req.Described
	}
	r, err := s.container().NewReader(io.NewSectionReader(in, 0, in.Size()), topic, schema, at, req.MaxRows)
	if err != nil {
		return nil, readError(path, err)
	}
	if checked := s.checkedColumns(req); checked.NumFields() > 0 { // A new reader resolves the types.
		unused, err := s.container().NewReader(io.NewSectionReader(in, 0, in.Size()), topic, checked, "", 1)
		if err == nil {
			err = unused.Close()
		}
		if err != nil {
			return nil, errors.Join(readError(path, inUnusedColumn(err)), r.Close())
		}
	}
	if paced, ok := r.(formats.PacedReader); ok {
		paced.SetPace(req.Pace)
	}
	return &avroReader{r, path, in}, nil
}

// avroReader owns the input of a container's reader, and names it in errors.
type avroReader struct {
	connectors.Reader
	path string
	in   input // nil after Close
}

// Read implements connectors.Reader.
func (r *avroReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.Reader.Read(ctx)
	return c, readError(r.path, err)
}

// Close implements connectors.Reader.
func (r *avroReader) Close() (err error) {
	if r.in != nil {
		err, r.in = errors.Join(r.Reader.Close(), r.in.Close()), nil
	}
	return err
}

func readError(path string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return fmt.Errorf("read %s: %w", path, err)
}
