package kafka

import (
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// HeadersColumn is a JSON object with one member for each header, so that a sink can restore the headers
// that a source has read:
//
//	{"hop": "a", "hop": "b", "none": null, "span": {"base64": "AP4="}}
//
// The members keep their order, and a name may repeat. JSON operators then find the last value, as most
// clients do. Only a value that is not UTF-8 has the form with base64.
const binaryHeader = "base64"

// headersJSON returns the value of HeadersColumn for a record.
func headersJSON(rec *record) ([]byte, error) {
	object := []byte{'{'}
	err := rec.eachHeader(func(name, value []byte) {
		object = jsontext.AppendJSONString(object, strings.ToValidUTF8(string(name), "\uFFFD"))
		object = append(object, ':')
		switch {
		case value == nil:
			object = append(object, "null"...)
		case utf8.Valid(value):
			object = jsontext.AppendJSONString(object, string(value))
		default:
			object = fmt.Appendf(object, `{"%s":"%s"}`, binaryHeader, base64.StdEncoding.EncodeToString(value))
		}
		object = append(object, ',')
	})
	return jsontext.Close(object, '}'), err
}

// parseHeaders is the inverse of headersJSON. Any other member, such as a number, stands for its JSON text.
// The headers may alias the text.
func parseHeaders(text []byte) (headers []kgo.RecordHeader, err error) {
	object, ok := jsontext.Valid(text)
	if !ok || object[0] != '{' {
		return nil, &formats.Bad{Reason: "its headers are not a JSON object", Column: HeadersColumn}
	}
	for name, value := range jsontext.Children(object) {
		h := kgo.RecordHeader{Key: string(name), Value: value}
		if h.Key == idHeader || h.Key == runHeader {
			continue // They describe the writer of the input, and would mislead a search of this topic.
		}
		switch value[0] {
		case 'n':
			h.Value = nil
		case '"':
			h.Value = append([]byte{}, jsontext.Unquote(value)...) // an empty value is not null
		case '{':
			if h.Value, err = headerOfObject(value); err != nil {
				return nil, &formats.Bad{Reason: fmt.Sprintf("its header %.60q is not valid base64", name), Column: HeadersColumn}
			}
		}
		headers = append(headers, h)
	}
	return headers, nil
}

// headerOfObject returns the bytes of an object whose only member is binaryHeader, and otherwise its text.
func headerOfObject(object []byte) ([]byte, error) {
	var encoded []byte
	for name, value := range jsontext.Children(object) {
		if string(name) != binaryHeader || value[0] != '"' {
			return object, nil
		}
		encoded = value
	}
	if encoded == nil {
		return object, nil
	}
	return base64.StdEncoding.AppendDecode([]byte{}, jsontext.Unquote(encoded))
}
