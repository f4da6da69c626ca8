package postgres_test

import (
	"context"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

// stringTimes describes the table as versions without the type time did.
type stringTimes struct{ postgres.Source }

func (s stringTimes) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if _, _, err := s.Source.Describe(ctx, req); err != nil {
		return nil, nil, err
	}
	if req.Known == nil {
		req.Known = &connectors.Known{Schema: arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.String}}, nil)}
	}
	return s.Source.Describe(ctx, req)
}

// A time column is copied as a time, unless the run started by reading it as a string.
func TestTimeOfDay(t *testing.T) {
	for _, want := range []string{"time without time zone", "text"} {
		s := newShop(t, `create table accounts (id time primary key, closes time(3));
			insert into accounts values ('00:00', null), ('12:34:56.000001', '24:00')`)
		s.source.Table = "accounts"
		if want == "text" {
			s.build = func(j *sabot.Job) { s.write(j.Source("accounts", stringTimes{s.source}), "id") }
		}
		s.expect("table accounts")
		s.Exec("update accounts set id = '24:00', closes = '01:02:03.5' where closes is null")
		s.expect("table accounts")
		s.same("select distinct pg_typeof(id)::text from result", "select '"+want+"'")
	}
}
