package column

import (
	"archive/zip"
	"bufio"
	_ "embed"
	binaryorder "encoding/binary"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// charset converts between UTF-8 and one of the server's character sets. Both methods report
// whether the text is valid.
type charset interface {
	// decode returns what the server shows to a client. That is the same for some distinct strings,
	// unless isKey is set; see codePage.
	decode(s string, isKey bool) (string, bool)
	// encode is the inverse of decode for a key.
	encode(s string) (string, bool)
}

// charsetsFile has the characters of each code page, as TestCharsets has recorded them from the
// server. The tables of golang.org/x/text lack several of these code pages, and follow the web's
// standards in others, which differ from the server's tables.
//
// A line has a hexadecimal code, a space, and the characters of consecutive codes. A question mark
// instead of the space marks a second code for a character. Line breaks are themselves, and have no line.
//
//go:embed charsets.zip
var charsetsFile string

// charsets returns a function for each character set, which decodes its table once.
var charsets = sync.OnceValue(func() map[string]func() charset {
	all := map[string]func() charset{}
	for name, c := range map[string]charset{
		"":        inUTF8{}, // the labels of a binary enum or set
		"utf8mb4": inUTF8{}, "utf8mb3": inUTF8{}, "utf8": inUTF8{},
		"ucs2": inUTF16{binaryorder.BigEndian}, "utf16": inUTF16{binaryorder.BigEndian},
		"utf16le": inUTF16{binaryorder.LittleEndian}, "utf32": inUTF32{},
	} {
		all[name] = func() charset { return c }
	}
	for _, f := range must(zip.NewReader(strings.NewReader(charsetsFile), int64(len(charsetsFile)))).File {
		all[f.Name] = sync.OnceValue(func() charset { return newCodePage(f.Name, bufio.NewScanner(must(f.Open()))) })
	}
	return all
})

// must panics at an error in the embedded file.
func must[T any](v T, err error) T {
	if err != nil {
		panic("mysql: " + err.Error())
	}
	return v
}

type inUTF8 struct{}

func (inUTF8) decode(s string, _ bool) (string, bool) { return s, utf8.ValidString(s) }
func (inUTF8) encode(s string) (string, bool)         { return s, utf8.ValidString(s) }

type inUTF16 struct {
	order interface {
		binaryorder.ByteOrder
		binaryorder.AppendByteOrder
	}
}

func (e inUTF16) decode(s string, _ bool) (string, bool) {
	units := make([]uint16, len(s)/2)
	for i := range units {
		units[i] = e.order.Uint16([]byte{s[2*i], s[2*i+1]})
	}
	decoded := string(utf16.Decode(units))
	again, _ := e.encode(decoded) // it differs if a surrogate has no partner
	return decoded, again == s
}

func (e inUTF16) encode(s string) (string, bool) {
	encoded := make([]byte, 0, 2*len(s))
	for _, unit := range utf16.Encode([]rune(s)) {
		encoded = e.order.AppendUint16(encoded, unit)
	}
	return stringOf(encoded), utf8.ValidString(s)
}

type inUTF32 struct{}

func (inUTF32) decode(s string, _ bool) (string, bool) {
	decoded := make([]byte, 0, len(s)/2)
	for ; len(s) >= 4; s = s[4:] {
		r := rune(codeOf(s[:4]))
		if !utf8.ValidRune(r) {
			return "", false
		}
		decoded = utf8.AppendRune(decoded, r)
	}
	return stringOf(decoded), s == ""
}

func (inUTF32) encode(s string) (string, bool) {
	encoded := make([]byte, 0, 4*len(s))
	for _, r := range s {
		encoded = binaryorder.BigEndian.AppendUint32(encoded, uint32(r))
	}
	return stringOf(encoded), utf8.ValidString(s)
}

// codePage is a character set that is not an encoding of Unicode's numbers. A code is the bytes of
// one character, as a big-endian number.
//
// The server stores codes without a character, which it shows as a question mark, and some
// characters have two codes. In a key, such a code becomes a private-use character instead, so that
// distinct keys stay distinct.
type codePage struct {
	name       string
	characters map[uint32]rune
	codes      map[rune]uint32 // the first code of each character
	isWide     bool            // some codes have several bytes
	hasASCII   bool
}

// The private-use characters for the codes of up to two bytes, and for those of three bytes in
// EUC-JP, which all start with the same byte.
const (
	firstShortEscape = 0xF0000
	firstLongEscape  = 0x100000
	longCodes        = 0x8F0000
)

func newCodePage(name string, lines *bufio.Scanner) *codePage {
	p := &codePage{name: name, hasASCII: true}
	p.characters, p.codes = map[uint32]rune{'\n': '\n', '\r': '\r'}, map[rune]uint32{'\n': '\n', '\r': '\r'}
	for lines.Scan() {
		line := lines.Text()
		at := strings.IndexAny(line, " ?")
		code := uint32(must(strconv.ParseUint(line[:at], 16, 32)))
		for _, r := range line[at+1:] {
			p.characters[code] = r
			if line[at] == ' ' {
				p.codes[r] = code
			}
			p.isWide = p.isWide || code > 0xFF
			code++
		}
	}
	for r := range rune(utf8.RuneSelf) {
		code, ok := p.codes[r]
		p.hasASCII = p.hasASCII && ok && code == uint32(r)
	}
	return must(p, lines.Err())
}

// width returns the size of the first code in s.
func (p *codePage) width(s string) int {
	switch c := s[0]; {
	case c < utf8.RuneSelf, !p.isWide:
		return 1
	case (p.name == "sjis" || p.name == "cp932") && 0xA0 <= c && c <= 0xDF: // half-width katakana
		return 1
	case (p.name == "ujis" || p.name == "eucjpms") && c == longCodes>>16:
		return 3
	case p.name == "gb18030" && len(s) > 1 && s[1] <= '9':
		return 4
	}
	return 2
}

func (p *codePage) decode(s string, isKey bool) (string, bool) {
	if p.hasASCII && !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return s, true
	}
	decoded := make([]byte, 0, 2*len(s))
	for s != "" {
		width := p.width(s)
		if width > len(s) {
			return "", false
		}
		code := codeOf(s[:width])
		r, ok := p.characters[code]
		switch {
		case width == 4 && !ok:
			if r, ok = supplementaryOf(s); !ok && isKey {
				return "", false // GB 18030 has codes for all private-use characters, so none is free
			}
		case ok && (!isKey || p.codes[r] == code): // the usual case
		case !isKey:
			r = '?'
		case width == 3:
			r = firstLongEscape + rune(code-longCodes)
		default:
			r = firstShortEscape + rune(code)
		}
		decoded, s = utf8.AppendRune(decoded, r), s[width:]
	}
	return stringOf(decoded), true
}

func (p *codePage) encode(s string) (string, bool) {
	var encoded []byte
	for _, r := range s {
		code, ok := p.codes[r]
		switch {
		case ok: // the usual case
		case r > 0xFFFF && p.name == "gb18030":
			code = supplementaryCode(r)
		case r >= firstLongEscape:
			code = longCodes + uint32(r-firstLongEscape)
		case r >= firstShortEscape:
			code = uint32(r - firstShortEscape)
		default:
			return "", false
		}
		for shift := 24; shift >= 0; shift -= 8 {
			if code>>shift != 0 || shift == 0 {
				encoded = append(encoded, byte(code>>shift))
			}
		}
	}
	again, ok := p.decode(stringOf(encoded), true)
	return stringOf(encoded), ok && again == s
}

func codeOf(s string) (code uint32) {
	for _, c := range []byte(s) {
		code = code<<8 | uint32(c)
	}
	return code
}

// supplementaryOf decodes a code of GB 18030 for a character beyond U+FFFF, and otherwise returns a
// question mark. These codes count up from 90 30 81 30, in digits of the bases 126 and 10.
func supplementaryOf(s string) (rune, bool) {
	n := ((rune(s[0])-0x90)*10+rune(s[1])-'0')*126 + rune(s[2]) - 0x81
	if r := 0x10000 + n*10 + rune(s[3]) - '0'; s[0] >= 0x90 && r <= unicode.MaxRune {
		return r, true
	}
	return '?', false
}

func supplementaryCode(r rune) uint32 {
	n := uint32(r - 0x10000)
	return (0x90+n/12600)<<24 | ('0'+n/1260%10)<<16 | (0x81+n/10%126)<<8 | ('0' + n%10)
}
