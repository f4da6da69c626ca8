package parser

import (
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
)

// settingPhrases maps the settings that standard SQL sets without an equals sign to their names.
var settingPhrases = map[string]string{
	"time zone":             "timezone",
	"session authorization": "session_authorization",
	"names":                 "client_encoding",
	"schema":                "search_path",
	"role":                  "role",
}

func (p *parser) set() Statement {
	s := &Set{}
	if !p.sees("session", "authorization") {
		s.Local = p.takeAny("session", "local") == "local"
	}
	phrase := p.settingPhrase()
	s.Name = phrase
	if phrase == "" {
		s.Name = p.settingName()
	}
	if p.takeAny("=", "to") == "" && phrase == "" && s.Name != "timezone" {
		p.expected(`"=" or "to"`)
	}
	switch {
	case p.take("default"), s.Name == "timezone" && p.take("local"):
	case s.Name == "timezone" && p.take("interval"):
		s.Values = []string{p.zoneOffset()}
	case s.Name == "role" && p.take("none"):
		s.Values = []string{"none"}
	default:
		s.Values = separated(p, p.settingValue)
	}
	return s
}

func (p *parser) settingValue() string {
	sign := p.takeAny("-", "+")
	if k := p.peek(0).kind; k == symbol || k == end {
		p.expected("a value")
	}
	return sign + p.next().text
}

// zoneOffset parses the rest of SET TIME ZONE INTERVAL, and returns the hours east of UTC.
func (p *parser) zoneOffset() string {
	offset, ok := calendar.ParseInterval(p.peek(0).text)
	if !ok || offset.Days != 0 || offset.Months != 0 {
		p.expected("an offset such as '+05:30'")
	}
	p.next()
	p.take("hour", "to", "minute")
	return strconv.FormatFloat(float64(offset.Micros)/(types.MicrosPerDay/24), 'f', -1, 64)
}

// settingPhrase parses one of settingPhrases, and returns its setting, or "" if none follows.
func (p *parser) settingPhrase() string {
	for phrase, name := range settingPhrases {
		if p.peek(1).key != "." && p.takeAny(phrase) != "" {
			return name
		}
	}
	return ""
}

func (p *parser) settingName() string {
	switch name := p.settingPhrase(); {
	case name != "":
		return name
	case p.take("transaction", "isolation", "level"):
		return "transaction_isolation"
	case p.peek(0).kind == text:
		return strings.ToLower(p.next().text)
	}
	var parts []string
	for _, part := range p.qualifiedName() {
		parts = append(parts, strings.ToLower(part.Name))
	}
	return strings.Join(parts, ".")
}
