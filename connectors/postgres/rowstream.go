package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/connectors"
)

// boundQuery is a query with its parameters, in text.
type boundQuery struct {
	sql    string
	params [][]byte
	types  []uint32 // of the parameters; the server infers those that are 0 or missing
}

// run returns the whole result.
func (q boundQuery) run(ctx context.Context, conn *pgconn.PgConn) *pgconn.Result {
	return conn.ExecParams(ctx, q.sql, q.params, q.types, nil, nil).Read()
}

// rowStream is the result of a running query. After an error, its connection can only be closed.
type rowStream struct {
	conn       *pgconn.PgConn
	fields     []pgconn.FieldDescription
	stop       func() bool // detaches the context
	unanswered int         // the number of requests for which the server has yet to report that it is ready
}

// start returns as soon as the server has planned the query. ExecParams would also wait for the first
// rows, which may need a sort of the whole table. The connection is closed if ctx ends before the caller
// has called stop. The server runs the statements in then, which may be empty, right after the last row.
func (q boundQuery) start(ctx context.Context, conn *pgconn.PgConn, then string) (*rowStream, error) {
	socket := conn.Conn()
	s := &rowStream{conn: conn, stop: context.AfterFunc(ctx, func() { socket.Close() })}
	out := conn.Frontend()
	out.SendParse(&pgproto3.Parse{Query: q.sql, ParameterOIDs: q.types})
	out.SendBind(&pgproto3.Bind{Parameters: q.params})
	out.SendDescribe(&pgproto3.Describe{ObjectType: 'P'})
	out.Send(&pgproto3.Flush{})
	out.SendExecute(&pgproto3.Execute{})
	out.SendSync(&pgproto3.Sync{})
	out.SendQuery(&pgproto3.Query{String: then})
	s.unanswered = 2
	err := out.Flush()
	for err == nil {
		var message pgproto3.BackendMessage
		message, err = s.receive()
		if description, ok := message.(*pgproto3.RowDescription); ok {
			for _, f := range description.Fields {
				s.fields = append(s.fields, pgconn.FieldDescription{Name: string(f.Name), TableOID: f.TableOID,
					TableAttributeNumber: f.TableAttributeNumber})
			}
			return s, nil
		}
	}
	s.stop()
	return nil, err
}

// limitRows replaces large values with placeholders, until the stream is stopped.
func (s *rowStream) limitRows(limit connectors.RowLimit) {
	sieve, stop := sieveOf(s.conn), s.stop
	sieve.limit = limit
	s.stop = func() bool {
		sieve.limit = 0 // The connection's next user expects no placeholders.
		return stop()
	}
}

func (s *rowStream) receive() (pgproto3.BackendMessage, error) {
	message, err := s.conn.ReceiveMessage(context.Background()) // watching a context for each row is slow
	if failure, ok := message.(*pgproto3.ErrorResponse); ok {
		return nil, pgconn.ErrorResponseToPgError(failure)
	}
	return message, err
}

// next returns the values of a row, which are valid until the next call, and reports whether there was one.
func (s *rowStream) next() (values [][]byte, ok bool, err error) {
	for {
		message, err := s.receive()
		if err != nil {
			return nil, false, err
		}
		switch m := message.(type) {
		case *pgproto3.DataRow:
			return m.Values, true, nil
		case *pgproto3.ReadyForQuery:
			if s.unanswered--; s.unanswered == 0 {
				return nil, false, nil
			}
		}
	}
}

// each passes the remaining rows to visit, and stops the stream.
func (s *rowStream) each(visit func([][]byte) error) error {
	defer s.stop()
	for {
		values, ok, err := s.next()
		if err != nil || !ok {
			return err
		}
		if err := visit(values); err != nil {
			return err
		}
	}
}
