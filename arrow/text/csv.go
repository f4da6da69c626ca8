package text

import (
	"bytes"
	"errors"
	"fmt"
)

// CSVField is a field of a CSV record.
type CSVField struct {
	Text   []byte // without quotes
	Quoted bool
}

// SplitCSV appends the fields of a record to dst (RFC 4180). A quote inside an unquoted field is
// an ordinary character, as in 27" screen.
func SplitCSV(record []byte, comma byte, dst []CSVField) ([]CSVField, error) {
	for {
		if len(record) > 0 && record[0] == '"' {
			text, rest, err := quotedField(record[1:])
			if err != nil {
				return nil, err
			}
			dst = append(dst, CSVField{text, true})
			if len(rest) == 0 {
				return dst, nil
			}
			if rest[0] != comma {
				return nil, fmt.Errorf("field %d continues after its closing quote", len(dst))
			}
			record = rest[1:]
			continue
		}
		i := bytes.IndexByte(record, comma)
		f := record
		if i >= 0 {
			f = record[:i]
		}
		dst = append(dst, CSVField{f, false})
		if i < 0 {
			return dst, nil
		}
		record = record[i+1:]
	}
}

// quotedField unescapes a field up to its closing quote, and returns the rest of the record.
func quotedField(b []byte) (text, rest []byte, err error) {
	i := bytes.IndexByte(b, '"')
	if i >= 0 && (i+1 == len(b) || b[i+1] != '"') {
		return b[:i], b[i+1:], nil
	}
	for i = 0; i < len(b); i++ {
		if b[i] == '"' {
			if i+1 == len(b) || b[i+1] != '"' {
				return text, b[i+1:], nil
			}
			i++
		}
		text = append(text, b[i])
	}
	return nil, nil, errors.New("a quote is not closed")
}
