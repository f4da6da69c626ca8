package binder

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// parameter binds the value of a parameter. The elements of an array get the time zone that
// they would get as single values.
func (b *Binder) parameter(at node, e plan.Expr) plan.Expr {
	defer b.writtenIn(cmp.Or(b.env.Zone, "UTC"))()
	list, ok := types.Named(e.Type).(*arrow.ListType)
	if !ok || e.Args[0].Lit.Kind != "string" {
		return b.inZone(at, e)
	}
	e = b.inStyle(at, e)
	literal := e.Args[0].Lit.Str
	if !types.HasZone(list.Elem()) || b.env.Zone == "" {
		return e
	}
	utc, separator := []byte("{"), ""
	if !text.ParseArray(literal, false, func(s string, null bool) {
		utc = append(utc, separator...)
		separator = ","
		if null {
			utc = append(utc, "NULL"...)
			return
		}
		v, _ := b.evaluate(at, b.cast(at, plan.Lit(s), types.TimestampTZ))
		utc = text.AppendArrayElement(utc, string(types.AppendPostgresTime(nil, list.Elem(), v.Int, calendar.UTC, false)))
	}) {
		return e // the cast reports the error
	}
	e.Args = []plan.Expr{plan.Lit(string(utc) + "}")}
	return e
}

// writtenIn makes literals denote instants in the zone in which a view or a default was created, until the
// returned function is called. An empty zone changes nothing.
func (b *Binder) writtenIn(zone string) (restore func()) {
	session, literals := b.env.Zone, b.literalZone
	current := cmp.Or(literals, session)
	if zone != "" && zone != current && !(calendar.IsUTC(zone) && calendar.IsUTC(current)) {
		b.env.Zone, b.literalZone = cmp.Or(session, "UTC"), zone
	}
	return func() { b.env.Zone, b.literalZone = session, literals }
}
