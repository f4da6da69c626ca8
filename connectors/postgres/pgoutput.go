package postgres

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"
)

// errMessage reports a protocol violation.
var errMessage = errors.New("malformed replication message from the server")

// The message types of pgoutput.
const (
	beginMessage    = 'B'
	commitMessage   = 'C'
	relationMessage = 'R'
	insertMessage   = 'I'
	updateMessage   = 'U'
	deleteMessage   = 'D'
	truncateMessage = 'T'
)

// wire decodes the fields of a message. Errors are sticky: after a read past the end, short is set
// and all reads return zero.
type wire struct {
	b     []byte
	short bool
}

func (w *wire) bytes(n int) []byte {
	if n < 0 || n > len(w.b) {
		w.b, w.short = nil, true
		return nil
	}
	out := w.b[:n:n]
	w.b = w.b[n:]
	return out
}

// fixed is like bytes, but returns zeros after the end of the message.
func (w *wire) fixed(n int) []byte {
	if b := w.bytes(n); b != nil {
		return b
	}
	return make([]byte, 8)
}

func (w *wire) uint8() byte    { return w.fixed(1)[0] }
func (w *wire) uint16() int    { return int(binary.BigEndian.Uint16(w.fixed(2))) }
func (w *wire) uint32() uint32 { return binary.BigEndian.Uint32(w.fixed(4)) }
func (w *wire) uint64() uint64 { return binary.BigEndian.Uint64(w.fixed(8)) }

func (w *wire) cstring() string {
	s := w.bytes(bytes.IndexByte(w.b, 0))
	w.bytes(1)
	return string(s)
}

func (w *wire) err() error {
	if w.short {
		return errMessage
	}
	return nil
}

// epoch is the origin of the protocol's timestamps, which count microseconds.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *wire) time() time.Time {
	return epoch.Add(time.Duration(int64(w.uint64())) * time.Microsecond)
}

// relation is a table as of a change in the log.
type relation struct {
	id       uint32
	columns  []string
	types    []uint32 // OIDs, by column
	full     bool     // the replica identity is the whole row
	identity []string // the columns of the replica identity
}

func parseRelation(data []byte) (relation, error) {
	w := wire{b: data}
	r := relation{id: w.uint32()}
	w.cstring() // schema
	w.cstring() // name
	r.full = w.uint8() == fullIdentity[0]
	for range w.uint16() {
		flags, name := w.uint8(), w.cstring()
		r.columns, r.types = append(r.columns, name), append(r.types, w.uint32())
		w.uint32() // the modifier
		if flags&1 != 0 {
			r.identity = append(r.identity, name)
		}
	}
	return r, w.err()
}

// The kinds of a value in a tuple.
const (
	nullValue      = 'n'
	textValue      = 't'
	unchangedValue = 'u' // a TOASTed value that the update did not modify
	failedValue    = 'f' // not in the protocol: the value is the error of a generated column's expression
)

// tuple is a row in text form. Its values alias the message buffer.
type tuple struct {
	kinds  []byte
	values [][]byte
}

func (t *tuple) reset() { t.kinds, t.values = t.kinds[:0], t.values[:0] }

func (t *tuple) add(kind byte, value []byte) {
	t.kinds, t.values = append(t.kinds, kind), append(t.values, value)
}

// clone returns a copy that does not alias the message buffer.
func (t *tuple) clone() tuple {
	c := tuple{kinds: bytes.Clone(t.kinds)}
	for _, v := range t.values {
		c.values = append(c.values, bytes.Clone(v))
	}
	return c
}

func (t *tuple) read(w *wire) {
	t.reset()
	for range w.uint16() {
		switch kind := w.uint8(); kind {
		case nullValue, unchangedValue:
			t.add(kind, nil)
		case textValue:
			t.add(kind, w.bytes(int(w.uint32())))
		default:
			w.b, w.short = nil, true
			return
		}
	}
}

// addNullable adds a value of a query result, in which nil is null.
func (t *tuple) addNullable(value []byte) {
	if value == nil {
		t.add(nullValue, nil)
	} else {
		t.add(textValue, value)
	}
}

// setNullable makes the tuple a row of a query result. It aliases the values.
func (t *tuple) setNullable(values [][]byte) {
	t.kinds, t.values = t.kinds[:0], values
	for _, v := range values {
		kind := byte(textValue)
		if v == nil {
			kind = nullValue
		}
		t.kinds = append(t.kinds, kind)
	}
}

// change is an insert, an update or a delete.
type change struct {
	relation uint32
	old, new tuple
	hasOld   bool // old has the whole row, or only its key
	hasNew   bool
}

func (c *change) parse(message []byte) error {
	w := wire{b: message[1:]}
	c.relation, c.hasOld, c.hasNew = w.uint32(), false, false
	for len(w.b) > 0 && !w.short {
		switch w.uint8() {
		case 'K', 'O':
			c.hasOld = true
			c.old.read(&w)
		case 'N':
			c.hasNew = true
			c.new.read(&w)
		default:
			return errMessage
		}
	}
	if !c.hasOld && !c.hasNew {
		return errMessage
	}
	// Under the replica identity full, the old row supplies unchanged TOASTed values.
	for i, kind := range c.new.kinds {
		if c.hasNew && c.hasOld && kind == unchangedValue && i < len(c.old.kinds) && c.old.kinds[i] == textValue {
			c.new.kinds[i], c.new.values[i] = textValue, c.old.values[i]
		}
	}
	return w.err()
}
