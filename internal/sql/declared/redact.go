package declared

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/parser"
)

// Redaction removes the credentials that a script spells out in its options, settings, file names and
// comments. The strings of its queries stay, since the plan has them too.
type Redaction struct {
	source string
	edits  []edit // by position
	// secretParams has the lower-case names of the parameters that are used as credentials.
	secretParams map[string]bool
}

// edit replaces a part of a script.
type edit struct {
	parser.Span
	with string
}

// Redact returns the redaction of a script. The statements must not have been passed to Substitute.
func Redact(source string, statements []parser.Statement, outline parser.Outline) *Redaction {
	r := &Redaction{source: source, secretParams: map[string]bool{}}
	var settings []*parser.Set
	for _, statement := range statements {
		switch s := statement.(type) {
		case *parser.CreateTable:
			r.options(s.Options, "")
		case *parser.CreateMirror:
			r.options(s.From, "")
			r.options(s.To, "")
			for _, override := range s.Overrides {
				r.options(override.To, "")
			}
		case *parser.CreateFunction:
			r.options(s.Options, string(s.Language))
		case *parser.Set:
			settings = append(settings, s)
		}
		for _, file := range parser.NodesOf[*parser.FileRef](statement) {
			// The span of a file includes its alias.
			i := slices.IndexFunc(outline.Strings, func(s parser.Span) bool { return s.Start >= file.Start })
			if clean := r.value("", file.URL, false); clean != file.URL {
				r.edits = append(r.edits, edit{outline.Strings[i], quote(clean)})
			}
		}
	}
	r.settings(settings)
	for _, c := range outline.Comments {
		r.edits = append(r.edits, edit{c, r.comment(c.In(source))})
	}
	slices.SortFunc(r.edits, func(a, b edit) int { return cmp.Compare(a.Start, b.Start) })
	return r
}

// Of returns a part of the redacted script, as valid UTF-8.
func (r *Redaction) Of(part parser.Span) string {
	var out strings.Builder
	done := part.Start
	for _, e := range r.edits {
		if e.Start >= done && e.End <= part.End { // an edit may have removed a comment
			out.WriteString(r.source[done:e.Start] + e.with)
			done = e.End
		}
	}
	return strings.ToValidUTF8(out.String()+r.source[done:part.End], "\uFFFD")
}

// options redacts a WITH clause. The connector applies unless the clause names one.
func (r *Redaction) options(options []parser.Option, connector string) {
	textOf := func(e parser.Expr) string {
		if l, ok := e.(*parser.Literal); ok {
			return l.Text
		}
		return e.Pos().In(r.source)
	}
	connectors := map[string]string{"": connector}
	for _, o := range options {
		if prefix, ok := strings.CutSuffix(o.Name, "connector"); ok && o.Value != nil {
			connectors[prefix] = textOf(o.Value)
		}
	}
	for _, o := range options {
		values := []parser.Expr{o.Value}
		if list, ok := o.Value.(*parser.Operation); ok && list.Op == "array" {
			values = list.Args
		}
		for _, v := range values {
			if v == nil {
				continue
			}
			if clean := r.value(o.Name, textOf(v), isWebhook(o.Name, connectors)); clean != textOf(v) {
				r.edits = append(r.edits, edit{*v.Pos(), quote(clean)})
			}
		}
	}
}

// beforeValues matches a SET statement up to its first value.
var beforeValues = regexp.MustCompile(`(?is)^.*?(=|\bto\b)\s*`)

// settings must be called last, because the default of a parameter is as secret as its uses.
func (r *Redaction) settings(all []*parser.Set) {
	connectors := map[string]string{}
	var params, others []*parser.Set
	for _, s := range all {
		if prefix, ok := strings.CutSuffix(s.Name, "connector"); ok {
			connectors[prefix] = strings.Join(s.Values, "")
		}
		if strings.HasPrefix(s.Name, "params.") {
			params = append(params, s)
		} else {
			others = append(others, s)
		}
	}
	for _, s := range append(others, params...) {
		param, isParam := strings.CutPrefix(s.Name, "params.")
		var values []string
		changed := false
		for _, v := range s.Values {
			clean := r.value(s.Name, v, isWebhook(s.Name, connectors))
			if isParam && r.secretParams[param] {
				clean = r.credential(v)
			}
			values, changed = append(values, quote(clean)), changed || clean != v
		}
		if changed { // the values have no spans of their own
			r.edits = append(r.edits, edit{s.Span, beforeValues.FindString(s.In(r.source)) + strings.Join(values, ", ")})
		}
	}
}

// isWebhook reports whether an option is the URL of an HTTP sink. Services such as Slack put the
// credential into its path. connectors has the names of the connectors, by the prefix of their options.
func isWebhook(name string, connectors map[string]string) bool {
	prefix, isURL := strings.CutSuffix(name, "url")
	return isURL && (connectors[prefix] == "http" || strings.HasSuffix("."+prefix, ".http."))
}

var (
	// origin matches the part of a URL before its path, with the slash that follows.
	origin = regexp.MustCompile(`^([^/]*://)?[^/?]*[/?]?`)
	// handlerArgument matches the options that a Python handler gets, any of which may hold a credential.
	handlerArgument = regexp.MustCompile(`(?i)\bargs\.`)
	// argumentSetting matches such an option in a comment, and then its value.
	argumentSetting = regexp.MustCompile(`(?i)(\bargs\.[^\s=]+\s*=\s*)'((?:[^']|'')*)'`)
	// onlyReferences matches a credential that the script does not spell out.
	onlyReferences = regexp.MustCompile(`^((Bearer|Basic) )?(\$\{[^}]*\})*$`)
)

// value returns the redacted value of an option.
func (r *Redaction) value(name, value string, isWebhook bool) string {
	if secret.IsCredential(name) || handlerArgument.MatchString(name) || (isWebhook && onlyReferences.MatchString(value)) {
		return r.credential(value)
	}
	value = r.connectionString(value)
	if isWebhook {
		n := len(origin.FindString(value))
		value = value[:n] + r.credential(value[n:])
	}
	return value
}

// credential returns what the script may show of a credential.
func (r *Redaction) credential(text string) string {
	for _, m := range reference.FindAllStringSubmatch(text, -1) {
		r.secretParams[strings.ToLower(m[1])] = true
	}
	if onlyReferences.MatchString(text) {
		return text
	}
	return secret.Redacted
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
