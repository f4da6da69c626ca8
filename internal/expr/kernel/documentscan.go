package kernel

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/expr/jsonb"
)

// documentScan finds all the constant paths that are read from one document, in one pass over its text.
type documentScan struct {
	doc   node
	paths jsonb.Paths
	// values returns the result of the scan for each row: the end offset of each path's value, in four
	// bytes, and then the values. A missing value is empty.
	values *commonExpr
}

func newDocumentScan(doc node, form jsonb.Form) *documentScan {
	s := &documentScan{doc: doc, paths: jsonb.Paths{Form: form}}
	s.values = &commonExpr{bytesFunc(func(r *rowCall) error {
		found, err := s.find(r)
		end := 4 * len(found)
		for _, value := range found {
			end += len(value)
			r.dst = binary.LittleEndian.AppendUint32(r.dst, uint32(end))
		}
		r.reserve(end) // paths may overlap
		for _, value := range found {
			r.dst = append(r.dst, value...)
		}
		return err
	}, doc)}
	return s
}

// find scans the document in the first argument.
func (s *documentScan) find(r *rowCall) ([][]byte, error) {
	found, ok := s.paths.Find(r.bytes(0))
	if !ok {
		return nil, invalidJSON(r.str(0))
	}
	return found, nil
}

// valueAt returns the value of path k from a row of values, or nil.
func (s *documentScan) valueAt(row []byte, k int) []byte {
	start, end := uint32(4*s.paths.Len()), binary.LittleEndian.Uint32(row[4*k:])
	if k > 0 {
		start = binary.LittleEndian.Uint32(row[4*k-4:])
	}
	if start == end {
		return nil
	}
	return row[start:end]
}

// documentPart is the value at a constant path of a document, converted as by rowCall.setJSON.
type documentPart struct {
	source node // the operand from which the document is derived
	path   []jsonb.Step
	format jsonFormat

	scan  *documentScan
	index int  // of the path in the scan
	known bool // shareScan has seen it
}

// newDocumentPart returns a part with a scan of its own. Doc is the source, or its conversion to jsonb.
func newDocumentPart(source, doc node, form jsonb.Form, path []jsonb.Step, format jsonFormat) node {
	scan := newDocumentScan(doc, form)
	return &documentPart{source: source, path: path, format: format, scan: scan, index: scan.paths.Add(path)}
}

func (o *documentPart) eval(f *frame) *result {
	if o.scan.paths.Len() > 1 && !o.mustSkipRows(f) {
		return bytesFunc(func(r *rowCall) error {
			return r.setJSON(o.scan.valueAt(r.bytes(0), o.index), o.format)
		}, o.scan.values).eval(f)
	}
	// A scan for one path needs no intermediate copy, and skips the rows that a conditional masks.
	return bytesFunc(func(r *rowCall) error {
		found, err := o.scan.find(r)
		if err != nil {
			return err
		}
		return r.setJSON(found[o.index], o.format)
	}, o.scan.doc).eval(f)
}

// mustSkipRows reports whether a shared scan would compute the document for rows that nothing else needs.
func (o *documentPart) mustSkipRows(f *frame) bool {
	source, ok := o.source.(*crossExpr)
	return ok && source.isMasked(f)
}

// scanKey identifies a document.
type scanKey struct {
	source node
	form   jsonb.Form
}

// shareScan makes n use the same scan as the other parts of its document, if it is a documentPart.
func (c *Checker) shareScan(n node) {
	part, ok := n.(*documentPart)
	if !ok || part.known { // a cast may return its operand
		return
	}
	part.known = true
	switch part.source.(type) {
	case *column, *commonExpr, *crossExpr: // no other node is the operand of several terms
		key := scanKey{part.source, part.scan.paths.Form}
		if scan, ok := c.scans[key]; ok {
			part.scan, part.index = scan, scan.paths.Add(part.path)
		} else {
			c.scans[key] = part.scan
		}
	}
}
