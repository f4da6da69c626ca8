package messaging

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/compression"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/jsonstream"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// MaxMessage is the default limit on the decompressed size of a message, in bytes.
const MaxMessage = 32 << 20

// Framing describes how messages contain records.
type Framing struct {
	Format  formats.Format
	Records string // see package jsonstream
	// Compression defaults to Auto for text formats. Binary data may start with a magic number by
	// chance, so other formats default to None.
	Compression compression.Codec
	Limit       int // defaults to MaxMessage
}

// Validate reports all invalid options, in an error of kind Invalid.
func (f Framing) Validate() error {
	err := jsonstream.CheckPath(f.Records)
	if _, ok := f.Format.(formats.JSON); !ok && f.Records != "" {
		err = errors.New("records applies only to the format json: remove it, and use unnest")
	}
	return base.WithKind(base.Invalid, errors.Join(err, f.Compression.Validate()))
}

// Unpacker decompresses one message at a time, and splits it into records. The result is
// deterministic, so a reader can resume inside a message by counting records.
type Unpacker struct {
	// Taken is the number of good and bad records consumed from the current message.
	Taken int

	decompressor compression.Decompressor
	json, lines  bool
	path         bool
	initial      jsonstream.Splitter

	splitter jsonstream.Splitter
	message  []byte
	fragment bool   // the last record could not be decompressed or split
	row      int    // of the last record in its builder; see connectors.BadRecord
	rest     []byte // follows record; nil if the message is not split
	more     bool   // record or err is set
	record   []byte
	err      error
	guess    bool // record is the whole message, which may turn out to have several documents
}

// NewUnpacker returns an unpacker without a current message.
func (f Framing) NewUnpacker() *Unpacker {
	u := &Unpacker{initial: jsonstream.New(f.Records), path: f.Records != ""}
	codec := compression.Auto
	switch f.Format.(type) {
	case formats.JSON:
		u.json = true
	case formats.Lines:
		u.lines = true
	case formats.CSV:
	default:
		codec = compression.None
	}
	u.decompressor.Codec, u.decompressor.Limit = cmp.Or(f.Compression, codec), cmp.Or(f.Limit, MaxMessage)
	return u
}

// Reset starts a message, after the given number of records. The message must stay unchanged while
// More is true. A nil message, a tombstone, is one nil record unless Records is set.
func (u *Unpacker) Reset(message []byte, skip int) {
	u.message = message
	u.Taken, u.rest, u.more, u.record, u.err = 0, nil, true, message, nil
	// Most messages are one JSON object. Trying the decoder first saves the splitter's pass.
	codec := u.decompressor.Codec
	startsObject := len(message) > 0 && message[0] == '{'
	mayBePlain := codec == compression.Auto || codec == compression.None
	u.guess = u.json && !u.path && skip == 0 && startsObject && mayBePlain
	switch {
	case u.guess:
	case message == nil:
		u.more = !u.path
	default:
		u.open(message)
	}
	for ; u.more && u.Taken < skip; u.Taken++ {
		u.advance()
	}
}

// open decompresses a message, and finds its first record.
func (u *Unpacker) open(message []byte) {
	content, err := u.decompressor.Decompress(message)
	if err != nil {
		u.err = &formats.Bad{Reason: err.Error(), Remedy: "check the producer, and the option compression"}
		return
	}
	if u.json {
		if content, u.err = formats.TrimSchemaHeader(content); u.err != nil {
			return
		}
	}
	// The decoder rejects a blank JSON message, which would otherwise vanish.
	u.record = content
	if (u.lines && len(content) > 0) || (u.json && jsontext.SkipSpace(content, 0) < len(content)) {
		u.splitter, u.rest = u.initial, content
		u.advance()
	}
}

// advance looks ahead to the next record, so that More is exact.
func (u *Unpacker) advance() {
	if u.lines && len(u.rest) > 0 {
		u.record, u.rest, _ = bytes.Cut(u.rest, []byte("\n"))
		u.record = bytes.TrimSuffix(u.record, []byte("\r"))
		return
	}
	for u.json && u.rest != nil {
		step := u.splitter.Next(u.rest, true)
		if step.Stalled() {
			break
		}
		u.rest = u.rest[step.N:]
		u.record, u.err = step.Record, nil
		if step.Err != nil {
			u.record, u.err = bytes.Clone(u.record), &formats.Bad{Reason: step.Err.Error()}
		}
		if u.record != nil || u.err != nil {
			return
		}
	}
	u.more, u.rest, u.record = false, nil, nil
}

// More reports whether the current message has another record.
func (u *Unpacker) More() bool { return u.more }

// Next passes the next record to decode, which appends to the builder. After an error it rolls the
// builder back. A *formats.Bad consumes the record, whereas any other error leaves it for a retry.
func (u *Unpacker) Next(to *batch.Builder, decode func(record []byte) error) (record []byte, err error) {
	rows := to.Len()
	u.row = rows + 1
	u.fragment = u.err != nil
	record, err = u.record, u.err
	if err == nil {
		err = decode(record)
	}
	if err != nil && !formats.KeepsRows(err) {
		to.Truncate(rows)
		if formats.AsBad(err) == nil {
			return record, err
		}
		if u.guess {
			u.guess = false
			u.open(record)
			return u.Next(to, decode)
		}
	}
	u.Taken++
	u.advance()
	return record, err
}

// Locate adds the number of the last record to the location of its message, if there are several.
func (u *Unpacker) Locate(message string) string {
	if u.Taken == 1 && !u.more {
		return message
	}
	return message + ", row " + strconv.Itoa(u.Taken)
}
