package postgres

import (
	"testing"

	"github.com/sabot-stream/sabot/arrow/collation"
)

func TestCollationNames(t *testing.T) {
	const refused = ""
	for _, c := range []struct {
		server serverCollation
		order  string
	}{
		{serverCollation{Provider: "c", Locale: "en_US.UTF-8", Version: "2.36"}, "en_US.utf8"},
		{serverCollation{Provider: "c", Locale: "en_US.UTF-8", Version: "2.17"}, refused},
		{serverCollation{Provider: "c", Locale: "en_US.UTF-8"}, refused}, // macOS
		{serverCollation{Provider: "c", Locale: "en_US", Version: "1539.5,1539.5"}, refused},
		{serverCollation{Provider: "c", Locale: "sv_SE.utf8", Version: "2.36"}, refused},
		{serverCollation{Provider: "c", Locale: "en_US.utf8", Musl: true, Encoding: "UTF8"}, "C.utf8"},
		{serverCollation{Provider: "c", Locale: "C.UTF-8", Encoding: "UTF8"}, "C.utf8"},
		{serverCollation{Provider: "c", Locale: "POSIX", Encoding: "LATIN1"}, "C"},
		{serverCollation{Provider: "c", Locale: "C", Encoding: "WIN1252"}, refused},
		{serverCollation{Provider: "b", Locale: "PG_UNICODE_FAST", Encoding: "UTF8"}, "C.utf8"},
		{serverCollation{Provider: "i", Locale: "en-US"}, "en-US-x-icu"},
		{serverCollation{Provider: "i", Locale: "en-US", Rules: true}, refused},
		{serverCollation{Provider: "i", Locale: "en@colNumeric=yes"}, refused},
	} {
		got := refused
		if order, err := collation.Named(c.server.name()); err == nil {
			got = order.Name()
		}
		if got != c.order {
			t.Errorf("%+v has the order %q, want %q", c.server, got, c.order)
		}
	}
}
