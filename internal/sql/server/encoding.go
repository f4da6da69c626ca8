package server

import (
	"cmp"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

// transcoder converts the text of a result to the encoding of a client.
type transcoder struct {
	encoding *settings.Encoding
	err      error // for the first character that the encoding lacks
}

// convert converts text[start:] in place.
func (t *transcoder) convert(text []byte, start int) []byte {
	text, err := t.encoding.Encode(text, start)
	t.err = cmp.Or(t.err, err)
	return text
}

// wrap converts the output of an encoder that writes text.
func (t *transcoder) wrap(e encoder) encoder {
	if t.encoding == nil {
		return e
	}
	return func(dst []byte, v types.Value) []byte { return t.convert(e(dst, v), len(dst)) }
}

// decodeMessage converts the statements and names in a message to UTF-8.
func decodeMessage(message pgproto3.FrontendMessage, from *settings.Encoding) (err error) {
	var texts []*string
	switch m := message.(type) {
	case *pgproto3.Query:
		texts = []*string{&m.String}
	case *pgproto3.Parse:
		texts = []*string{&m.Name, &m.Query}
	case *pgproto3.Bind:
		texts = []*string{&m.DestinationPortal, &m.PreparedStatement}
	case *pgproto3.Describe:
		texts = []*string{&m.Name}
	case *pgproto3.Execute:
		texts = []*string{&m.Portal}
	case *pgproto3.Close:
		texts = []*string{&m.Name}
	}
	for _, text := range texts {
		if *text, err = from.Decode(*text); err != nil {
			return err
		}
	}
	return nil
}
