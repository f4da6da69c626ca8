package jsonstream

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

const (
	// MaxRecord is the size in bytes above which a record is bad.
	MaxRecord = 16 << 20

	maxRaw     = 64 << 10 // prefix of a bad record that is kept
	fewRecords = 10       // see Step.HasRecords
	maxSpace   = 4096     // limits the lookahead over white space
)

var (
	// ErrTooLong is the error for a record above MaxRecord.
	ErrTooLong = errors.New("the record is longer than 16 MiB")

	errTruncated = errors.New("it is not valid JSON: the document ends before its closing bracket")
)

// State is the context of a position between two records. Checkpoints store its values.
type State uint8

// The states from which a Splitter can resume.
const (
	Outside  State = iota // between documents
	InArray               // between elements
	AfterBad              // like InArray, but a truncation at this point has been reported
	Cut                   // like Outside, but the input ended inside a document
)

// Splitter splits one stream. The zero value has no path, and starts outside a document.
type Splitter struct {
	State State // valid unless Pending

	path   []string
	depth  int  // number of open objects on the path; 0 in the array and outside a document
	found  bool // the rest of the document has no records
	pretty bool // the document has members on separate lines
	lines  bool // the last document was a whole line
	skip   skipper
	raw    []byte // start of the pending text
}

// Step is the result of one call to Splitter.Next.
type Step struct {
	N      int    // bytes consumed
	Start  int    // index at which the text begins, after any separators
	Record []byte // nil if there is none; valid until the input changes or the next call
	Err    error  // the reason why Record is bad; Record is then cut to 64 KiB, and may be empty
	// HasRecords means that the bad text seems to span many records, which one dead letter would hide.
	HasRecords bool
}

// Stalled reports whether the splitter needs more input or, at the end of the input, is done.
func (s Step) Stalled() bool { return s.N == 0 && s.Err == nil }

// CheckPath returns an error unless path is empty or consists of member names separated by dots.
func CheckPath(path string) error {
	if slices.Contains(New(path).path, "") || strings.ContainsAny(path, "[]*") {
		return fmt.Errorf("records is %q, but must name an array, such as Records or data.items", path)
	}
	return nil
}

// New returns a splitter for the records at a dotted path, which may be empty.
func New(path string) Splitter {
	if path == "" {
		return Splitter{}
	}
	return Splitter{path: strings.Split(strings.TrimPrefix(path, "$."), ".")}
}

// Pending reports whether the splitter is inside text that it skips. It cannot resume from there.
func (s *Splitter) Pending() bool { return s.depth > 0 || s.skip.active }

// Lines reports whether the stream currently looks like JSON lines. If so, and the next line is one
// valid object, the caller may consume that line without calling Next, which saves a pass.
func (s *Splitter) Lines() bool { return s.lines }

// Next examines the unconsumed input. If the step is stalled and atEOF is false, the caller must
// call again with more data. Little more than MaxRecord bytes are always enough.
func (s *Splitter) Next(data []byte, atEOF bool) Step {
	if !s.Pending() {
		s.raw = s.raw[:0]
	}
	s.lines = false
	in := window{data, atEOF}
	if s.skip.active {
		return s.resumeSkip(in, 0)
	}
	inArray := s.depth == 0 && (s.State == InArray || s.State == AfterBad)
	at := in.skipSeparators(inArray || s.depth > 0)
	switch {
	case at == maxSpace, at == len(data) && atEOF && !inArray && s.depth == 0:
		return Step{N: at}
	case at == len(data) && atEOF:
		return s.truncated(at, Cut)
	case at == len(data):
		return Step{}
	case inArray:
		return s.element(in, at)
	case s.depth > 0:
		return s.member(in, at)
	}
	return s.document(in, at)
}

// truncated abandons a document that lacks its end.
func (s *Splitter) truncated(n int, next State) Step {
	step := Step{N: n, Record: s.raw, Err: errTruncated}
	if s.State == AfterBad && n > 0 {
		step = Step{N: n}
	}
	s.State, s.depth = next, 0
	return step
}

const byteOrderMark = "\xef\xbb\xbf"

func (s *Splitter) document(in window, at int) Step {
	switch c := in.data[at]; {
	case jsontext.HasWord(in.data, at, byteOrderMark):
		return Step{N: at + len(byteOrderMark)}
	case c == '{' && s.path != nil:
		s.State, s.depth, s.found, s.pretty = Outside, 1, false, false
		return s.pass(in, at, at+1)
	case c == '[' && s.path == nil:
		if array, ok := in.startsArray(at); !ok {
			return Step{}
		} else if array {
			s.State = InArray
			return Step{N: at + 1}
		}
	}
	v := in.value(at, " \t\r", "\n{[\xef")
	if v.incomplete {
		return Step{}
	}
	s.State = Outside
	if v.err != nil {
		return s.startSkip(in, at, skipper{err: v.err})
	}
	step := Step{N: v.end, Start: at, Record: in.data[at:v.end]}
	if v.next == '\n' {
		step.N = v.after + 1
		s.lines = s.path == nil && bytes.IndexByte(step.Record, '\n') < 0
	}
	if s.path != nil {
		step.Record, step.Err = step.Record[:min(len(step.Record), maxRaw)], s.noArray()
	}
	return step
}

func (s *Splitter) noArray() error {
	return fmt.Errorf("the document has no array %q, which the option records names", strings.Join(s.path, "."))
}

func (s *Splitter) element(in window, at int) Step {
	if in.data[at] == ']' {
		s.State, s.depth, s.found, s.pretty = Outside, len(s.path), true, false
		return s.pass(in, at, at+1)
	}
	v := in.value(at, space, ",]{[")
	// After a bad element, a document in the first column is the next line of JSON lines, even if it
	// is bad as well.
	nextLine := s.State == AfterBad && s.path != nil && at == 1 && in.data[0] == '\n' &&
		jsontext.HasWord(in.data, at, `{"`+s.path[0]+`":`)
	switch {
	case v.incomplete:
		return Step{}
	case nextLine:
		return s.truncated(at, Outside)
	case v.err != nil:
		s.State = AfterBad
		return s.startSkip(in, at, skipper{err: v.err, nested: true})
	case v.next != ',' && v.next != ']' && s.isDocument(in.data[at:v.end]):
		return s.truncated(at, Outside)
	}
	s.State = InArray
	return Step{N: v.end, Start: at, Record: in.data[at:v.end]}
}

// isDocument reports whether a value that lacks a separator is the successor of a truncated
// document, rather than an element.
func (s *Splitter) isDocument(value []byte) bool {
	if s.path == nil || value[0] != '{' {
		return s.path == nil && value[0] == '['
	}
	for name := range jsontext.Children(value) {
		if string(name) == s.path[0] {
			return true
		}
	}
	return false
}

// member consumes one member, or the end, of an object on the path.
func (s *Splitter) member(in window, at int) Step {
	switch in.data[at] {
	case '{':
		return s.truncated(at, Outside)
	case '}':
		step := s.pass(in, 0, at+1)
		if s.depth--; s.depth == 0 && !s.found {
			step.Record, step.Err = s.raw, s.noArray()
		}
		return step
	}
	s.pretty = s.pretty || bytes.IndexByte(in.data[:at], '\n') >= 0
	key := in.value(at, space, ":")
	if key.incomplete {
		return Step{}
	}
	if key.next != ':' || in.data[at] != '"' {
		return s.abandon(in, jsontext.SyntaxError(in.data[at:at+1], 0))
	}
	start, first, ok := in.peek(key.after+1, space)
	if !ok {
		return Step{}
	}
	name := string(jsontext.Unquote(in.data[at:key.end]))
	onPath, last := !s.found && name == s.path[s.depth-1], s.depth == len(s.path)
	switch {
	case onPath && last && first == '[':
		s.State, s.depth = InArray, 0
		return Step{N: start + 1}
	case onPath && !last && first == '{':
		s.depth++
		return s.pass(in, 0, start+1)
	}
	// Any other member is skipped. It may be as large as the array itself.
	v := in.value(start, space, ",}")
	switch {
	case v.incomplete:
		return Step{}
	case v.err == ErrTooLong:
		return s.startSkip(in, start, skipper{nested: true})
	case v.err != nil:
		return s.abandon(in, v.err)
	}
	// CloudWatch Logs probes a subscription with a message whose events come from no log.
	probe := name == "messageType" && s.path[0] == "logEvents" && string(in.data[start:v.end]) == `"CONTROL_MESSAGE"`
	s.found = s.found || probe || (onPath && first == 'n')
	return s.pass(in, 0, v.end)
}

// abandon skips the rest of a document that is invalid outside its array.
func (s *Splitter) abandon(in window, err error) Step {
	s.depth, s.skip = 0, skipper{active: true, err: err, pretty: s.pretty, last: ','}
	return s.resumeSkip(in, 0)
}

// pass consumes text that is not a record, and keeps its start in case it turns out to be bad.
func (s *Splitter) pass(in window, from, to int) Step {
	s.raw = append(s.raw, in.data[from:min(to, from+maxRaw-len(s.raw))]...)
	return Step{N: to, Start: from}
}

func (s *Splitter) startSkip(in window, at int, k skipper) Step {
	k.active, k.object = true, in.data[at] == '{'
	if before := bytes.TrimRight(in.data[:at], " \t"); !k.nested || bytes.HasSuffix(before, []byte("\n")) {
		k.indent = at - len(before)
	}
	s.skip = k
	return s.resumeSkip(in, at)
}

func (s *Splitter) resumeSkip(in window, at int) Step {
	end, done := s.skip.scan(in, at)
	step := s.pass(in, at, end)
	s.skip.size += int64(end - at)
	if !done && !in.atEOF {
		return step
	}
	err := s.skip.err
	s.skip.active = false
	if !done {
		s.State, s.depth = Cut, 0
		if err == nil {
			err = errTruncated
		}
	}
	switch {
	case err == nil && step.N == 0: // an empty step would mean a stall
		return s.Next(in.data, in.atEOF)
	case err == nil:
		return step
	case s.skip.size > maxRaw:
		err = fmt.Errorf("%w; %d bytes were skipped", err, s.skip.size)
	}
	step.Record, step.Err = bytes.TrimRight(s.raw, space), err
	isCut := s.skip.size > maxRaw && s.skip.err != ErrTooLong
	step.HasRecords = s.skip.outer > fewRecords || (isCut && s.skip.objects > fewRecords)
	return step
}
