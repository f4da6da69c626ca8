package text

import "strings"

// arraySpace is the white space that PostgreSQL ignores around the elements of an array.
const arraySpace = " \t\n\r\v\f"

// AppendArrayElement appends a non-null element of an array in PostgreSQL's text form, quoted if
// necessary.
func AppendArrayElement(dst []byte, s string) []byte {
	if s != "" && !strings.EqualFold(s, "null") && !strings.ContainsAny(s, `{},"\`+arraySpace) {
		return append(dst, s...)
	}
	dst = append(dst, '"')
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, s[i])
	}
	return append(dst, '"')
}

// ParseArray calls add for each element of an array in PostgreSQL's text form, such as {a,"b
// c",NULL}, and reports whether s is valid. If subarrays is set, elements may be arrays, which are
// passed verbatim.
func ParseArray(s string, subarrays bool, add func(element string, null bool)) bool {
	s, ok := strings.CutPrefix(strings.Trim(s, arraySpace), "{")
	if !ok || strings.TrimLeft(s, arraySpace) == "}" {
		return ok
	}
	for {
		s = strings.TrimLeft(s, arraySpace)
		end := arrayElementEnd(s)
		if end <= 0 {
			return false
		}
		element := s[:end]
		if !subarrays || s[0] != '{' {
			if element, ok = unquoteArrayElement(element); !ok {
				return false
			}
		}
		add(element, strings.EqualFold(strings.TrimRight(s[:end], arraySpace), "null"))
		if s[end] == '}' {
			return end == len(s)-1
		}
		s = s[end+1:]
	}
}

// arrayElementEnd returns the position of the comma or brace after the first element, or -1.
func arrayElementEnd(s string) int {
	for i, depth, quoted := 0, 0, false; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case depth == 0 && (c == ',' || c == '}'):
			return i
		case c == '{':
			depth++
		case c == '}':
			depth--
		}
	}
	return -1
}

// unquoteArrayElement removes quotes, escapes and trailing white space.
func unquoteArrayElement(s string) (string, bool) {
	s, quoted := strings.CutPrefix(s, `"`)
	out, significant := make([]byte, 0, len(s)), 0
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '"':
			return UnsafeString(out), quoted && strings.TrimLeft(s[i+1:], arraySpace) == ""
		case c == '{' && !quoted:
			return "", false
		case c == '\\':
			i++
		}
		out = append(out, s[i])
		if strings.IndexByte(arraySpace, c) < 0 {
			significant = len(out)
		}
	}
	return UnsafeString(out[:significant]), true
}
