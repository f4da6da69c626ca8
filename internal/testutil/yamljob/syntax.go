package yamljob

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// parse parses a single YAML document. On error, line is the error's line, or 0 if unknown.
func parse(content []byte) (doc *yaml.Node, line int, err error) {
	if !utf8.Valid(content) || bytes.ContainsFunc(content, isMask) {
		return parseStandard(content)
	}
	if doc, line, err = parseStandard([]byte(maskExpressions(string(content)))); err == nil {
		unmask(doc)
	} else if standard, _, invalid := parseStandard(content); invalid == nil { // masking has hidden real syntax
		return standard, 0, nil
	}
	return doc, line, err
}

// parseStandard is like parse, but makes no allowance for expressions.
func parseStandard(content []byte) (doc *yaml.Node, line int, err error) {
	doc = &yaml.Node{}
	d := yaml.NewDecoder(bytes.NewReader(content))
	if err := d.Decode(doc); errors.Is(err, io.EOF) {
		return nil, 0, errors.New("the file is empty")
	} else if err != nil {
		line, err = explain(content, err)
		return nil, line, err
	}
	var next yaml.Node
	if err := d.Decode(&next); err == nil {
		return nil, next.Line, errors.New("a job file has one document: remove the line --- before this one")
	} else if !errors.Is(err, io.EOF) {
		line, err = explain(content, err)
		return nil, line, err
	}
	return doc, 0, nil
}

var located = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

// explain corrects the line number of a YAML syntax error and adds a hint.
func explain(content []byte, err error) (int, error) {
	m := located.FindStringSubmatch(err.Error())
	if m == nil {
		return 0, err
	}
	line, _ := strconv.Atoi(m[1])
	lines := bytes.SplitAfter(content, []byte("\n"))
	switch text := m[2]; {
	case strings.Contains(text, "did not find expected key"),
		strings.Contains(text, "did not find expected '-' indicator"):
		// The parser reports the start of the mapping. Binary-search for the shortest prefix of the
		// file that fails in the same way.
		line = 1 + sort.Search(len(lines)-1, func(n int) bool {
			err := yaml.Unmarshal(bytes.Join(lines[:n+1], nil), &yaml.Node{})
			return err != nil && strings.HasSuffix(err.Error(), text)
		})
	case strings.Contains(text, "did not find expected ',' or"),
		strings.Contains(text, "did not find expected node content"):
		line = min(line+1, len(lines)) // the parser counts from 0 here
	}
	at := ""
	if line > 0 && line <= len(lines) {
		at = string(lines[line-1])
	}
	if hint := hintFor(m[2], at); hint != "" {
		return line, fmt.Errorf("%s: %s", m[2], hint)
	}
	return line, errors.New(m[2])
}

// quoted matches a value that continues after a closing quote.
var quoted = regexp.MustCompile(`: *("[^"]*"|'[^']*') *[^ ,}\]#\r\n]`)

// hintFor suggests a fix for a YAML error message, given the offending line.
func hintFor(text, line string) string {
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case strings.Contains(line[:len(line)-len(strings.TrimLeft(line, " \t"))], "\t"):
		return "indent lines with spaces instead of tabs"
	case quoted.MatchString(line):
		return `put quotes around the whole value, as in '"my struct".a > 10'`
	case has("expected ',' or") && strings.Contains(line, "${"):
		return `between { and }, a value with ${...} needs quotes, as in {url: "${input}"}`
	case has("expected ',' or"):
		return `close each { and [; an expression with braces needs quotes, as in {point: "{x: 1, y: 2}"}`
	case has("cannot start any token"):
		return "put a value that begins with @, % or ` in quotes"
	case has("alphabetic or numeric character"):
		return "put a value that begins with * or & in quotes"
	case has("mapping values are not allowed"):
		return "indent the line like its siblings, end the name above with a colon, " +
			"and put a value with a colon in quotes"
	case has("expected key"), has("expected '-' indicator"):
		return "indent the line like its siblings, and close as many braces as you open"
	case has("unexpected end of stream"):
		return "a quote is not closed"
	}
	return ""
}
