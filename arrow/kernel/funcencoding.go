package kernel

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

func md5Hex(a arguments) (string, error) {
	sum := md5.Sum([]byte(a.str(0)))
	return hex.EncodeToString(sum[:]), nil
}

func sha256Digest(a arguments) (string, error) {
	sum := sha256.Sum256([]byte(a.str(0)))
	return string(sum[:]), nil
}

// codec converts between bytes and a text form of them, or between character sets.
type codec func(string) (string, error)

var (
	encoders    = map[string]codec{"base64": toBase64Lines, "hex": toHex, "escape": toEscapes}
	decoders    = map[string]codec{"base64": fromBase64, "hex": fromHex, "escape": fromEscapes}
	fromCharset = map[string]codec{"utf8": checkUTF8, "latin1": fromLatin1}
	toCharset   = map[string]codec{"utf8": checkUTF8, "latin1": toLatin1}
)

func (c codec) apply(a arguments) (string, error) { return c(a.str(0)) }

// codecFunction defines a function whose second argument is the name of a codec.
func codecFunction(returns arrow.DataType, codecs map[string]codec, input parameter) function {
	return function{2, 2, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		name := args[1]
		if c, ok := name.(*constString); ok {
			name = &constString{strings.ReplaceAll(strings.ToLower(c.v), "-", "")}
		}
		c, err := named(name, "encoding", codecs)
		if err != nil {
			return nil, nil, err
		}
		return rowFunction(returns, c.apply, input).bind(args[:1], argTypes[:1])
	}}
}

func toBase64(s string) (string, error) { return base64.StdEncoding.EncodeToString([]byte(s)), nil }

// toBase64Lines ends a line after every 76 characters, as Postgres and MIME do.
func toBase64Lines(s string) (string, error) {
	const perLine = 76 / 4 * 3
	var out []byte
	for ; len(s) >= perLine; s = s[perLine:] {
		out = append(base64.StdEncoding.AppendEncode(out, []byte(s[:perLine])), '\n')
	}
	return string(base64.StdEncoding.AppendEncode(out, []byte(s))), nil
}

var (
	withoutSpace    = strings.NewReplacer(" ", "", "\t", "", "\n", "", "\r", "")
	fromURLAlphabet = strings.NewReplacer("-", "+", "_", "/")
)

func fromBase64(s string) (string, error) {
	b, err := base64.StdEncoding.DecodeString(withoutSpace.Replace(s))
	if err != nil {
		return "", fmt.Errorf("%.40q is not valid base64", s)
	}
	return string(b), nil
}

// fromAnyBase64 also accepts the URL-safe alphabet and missing padding, as in web tokens.
func fromAnyBase64(s string) (string, error) {
	s = fromURLAlphabet.Replace(withoutSpace.Replace(s))
	return fromBase64(s + strings.Repeat("=", -len(s)&3))
}

func toHex(s string) (string, error) { return hex.EncodeToString([]byte(s)), nil }

func fromHex(s string) (string, error) {
	var out []byte
	for digits := range strings.FieldsSeq(s) {
		var err error
		if out, err = hex.AppendDecode(out, []byte(digits)); err != nil {
			return "", fmt.Errorf("%.40q does not consist of pairs of hexadecimal digits", s)
		}
	}
	return string(out), nil
}

// toEscapes doubles backslashes, and writes zero and non-ASCII bytes in octal.
func toEscapes(s string) (string, error) {
	var out []byte
	for _, c := range []byte(s) {
		switch {
		case c == 0 || c >= utf8.RuneSelf:
			out = fmt.Appendf(out, `\%03o`, c)
		case c == '\\':
			out = append(out, c, c)
		default:
			out = append(out, c)
		}
	}
	return string(out), nil
}

func fromEscapes(s string) (string, error) {
	var out []byte
	for rest := s; ; {
		before, after, found := strings.Cut(rest, `\`)
		if out = append(out, before...); !found {
			return string(out), nil
		}
		if strings.HasPrefix(after, `\`) {
			out, rest = append(out, '\\'), after[1:]
			continue
		}
		c, err := strconv.ParseUint(after[:min(3, len(after))], 8, 8)
		if err != nil || len(after) < 3 {
			return "", fmt.Errorf("%.40q has an invalid backslash escape; convert_to(s, 'utf8') takes any string", s)
		}
		out, rest = append(out, byte(c)), after[3:]
	}
}

// parseBytea parses either of Postgres' text forms of binary values.
func parseBytea(s string) (string, error) {
	if digits, ok := strings.CutPrefix(s, `\x`); ok {
		return fromHex(digits)
	}
	return fromEscapes(s)
}

func checkUTF8(s string) (string, error) {
	if !utf8.ValidString(s) {
		return "", fmt.Errorf("%.40q is not valid UTF-8", s)
	}
	return s, nil
}

func fromLatin1(s string) (string, error) {
	var out []byte
	for _, c := range []byte(s) {
		out = utf8.AppendRune(out, rune(c))
	}
	return string(out), nil
}

func toLatin1(s string) (string, error) {
	var out []byte
	for _, r := range s {
		if r > 0xff {
			return "", fmt.Errorf("latin1 has no character %q", r)
		}
		out = append(out, byte(r))
	}
	return string(out), nil
}

// urlParts are the components of a URL, still percent-encoded. A missing component is empty.
type urlParts struct{ scheme, host, port, path, query, fragment string }

// splitURL splits a URL or a request path as in RFC 3986, appendix B. Unlike net/url it accepts any
// string, because logs are full of malformed requests.
func splitURL(s string) (u urlParts) {
	s, u.fragment, _ = strings.Cut(s, "#")
	s, u.query, _ = strings.Cut(s, "?")
	if i := strings.IndexAny(s, ":/"); i > 0 && s[i] == ':' {
		u.scheme, s = s[:i], s[i+1:]
	}
	if u.path = s; !strings.HasPrefix(s, "//") {
		return u
	}
	authority, _, _ := strings.Cut(s[2:], "/")
	u.path, u.host = s[2+len(authority):], authority[strings.LastIndexByte(authority, '@')+1:]
	if i := strings.LastIndexAny(u.host, ":]"); i >= 0 && u.host[i] == ':' {
		u.host, u.port = u.host[:i], u.host[i+1:]
	}
	u.host = strings.Trim(u.host, "[]") // of an IPv6 address
	return u
}

// urlFunction defines a function that returns one part of a URL, or null if that part is empty.
func urlFunction(part func(urlParts) string) function {
	return rowFunction(types.String, func(a arguments) (string, error) {
		if s := part(splitURL(a.str(0))); s != "" {
			return s, nil
		}
		return "", errNullResult
	}, textParam)
}

func urlPort(a arguments) (int64, error) {
	port, err := strconv.ParseUint(splitURL(a.str(0)).port, 10, 16)
	if err != nil {
		return 0, errNullResult
	}
	return int64(port), nil
}

// urlParameter returns the decoded value of the first query parameter with a given name.
func urlParameter(a arguments) (string, error) {
	for pair := range strings.SplitSeq(splitURL(a.str(0)).query, "&") {
		if name, value, _ := strings.Cut(pair, "="); pair != "" && urlDecode(name) == a.str(1) {
			return urlDecode(value), nil
		}
	}
	return "", errNullResult
}

// urlDecode decodes a form value as browsers do: a malformed escape stays as it is, and invalid
// UTF-8 becomes the replacement character.
func urlDecode(s string) string {
	if !strings.ContainsAny(s, "%+") {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '+' {
			c = ' '
		} else if c == '%' && i+2 < len(s) {
			if code, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				c, i = byte(code), i+2
			}
		}
		out = append(out, c)
	}
	return strings.ToValidUTF8(string(out), string(utf8.RuneError))
}

// urlEncode writes a space as %20, which is valid in both paths and queries.
func urlEncode(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
