package http

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"reflect"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Columns that a Source adds to those of the messages.
const (
	IDColumn       = "_id"       // the id of the request, if it has one
	ReceivedColumn = "_received" // when the request arrived
)

// Source receives rows by POST requests. The worker that has the source's only split listens.
type Source struct {
	Listen    string         // address, such as 127.0.0.1:8080, or :8080 for all addresses; not used by a function
	Path      string         // of the requests; empty: /
	Format    formats.Format // of the requests' bodies; nil: JSON
	Schema    *arrow.Schema  // columns; nil: Like or, if the format has a schema, all of its columns
	Like      any            // like Schema, but a struct or a pointer to one; its fields are the columns
	TokenFile string         // file with the token that requests must carry as "Authorization: Bearer TOKEN"; empty: none
	CertFile  string         // certificates in PEM, to listen with TLS; empty: without TLS
	KeyFile   string         // the certificate's key
	// IDHeader is the header with the id of a request. Empty: Idempotency-Key or Webhook-Id.
	IDHeader string
	// IDRetention is the minimum time for which a retry with the same id is recognized; 0: 15 minutes.
	// The source accepts at most 250,000 ids in that time.
	IDRetention time.Duration
	MaxBody     int64 // bytes of the largest body that is accepted, after decompression; 0: 16 MiB
}

const defaultBody = 16 << 20

// Identity implements connectors.Identifier.
func (s Source) Identity() string { return "http inbox " + s.path() }

func (s Source) path() string { return cmp.Or(s.Path, "/") }

func (s Source) format() formats.Format {
	if s.Format == nil {
		return formats.JSON{}
	}
	return s.Format
}

func invalid(format string, args ...any) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf(format, args...))
}

// topic describes the bodies for their format.
func (s Source) topic() (formats.Topic, error) {
	t := formats.Topic{Name: strings.Trim(s.path(), "/"), Columns: s.Schema}
	if s.Schema != nil || s.Like == nil {
		return t, nil
	}
	like := reflect.TypeOf(s.Like)
	if like.Kind() == reflect.Pointer {
		like = like.Elem()
	}
	var err error
	if t.Columns, err = structs.Schema(like); err != nil {
		return t, invalid("the columns of Like: %w", err)
	}
	return t, nil
}

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, _ connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	var bad []error
	if mail := connectors.InboxFrom(ctx); mail != nil {
		mail.Subscribe()
	} else if _, _, err := net.SplitHostPort(s.Listen); err != nil {
		bad = append(bad, invalid("the address to listen on is %q, not one such as 127.0.0.1:8080", s.Listen))
	}
	if !strings.HasPrefix(s.path(), "/") {
		bad = append(bad, invalid("the path %q does not begin with /", s.Path))
	}
	if s.IDRetention < 0 || s.MaxBody < 0 {
		bad = append(bad, invalid("the id retention and the maximum body size must not be negative"))
	}
	if (s.CertFile == "") != (s.KeyFile == "") {
		bad = append(bad, invalid("TLS needs both a certificate and its key"))
	}
	if _, err := secret.Read(s.TokenFile); err != nil {
		bad = append(bad, err)
	}
	if err := s.format().Validate(); err != nil {
		bad = append(bad, err)
	}
	topic, err := s.topic()
	bad = append(bad, err)
	if err := errors.Join(bad...); err != nil {
		return nil, nil, sabot.WithKind(sabot.Invalid, err)
	}
	schema, err := s.format().Describe(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	fields := schema.Fields()
	for _, f := range added {
		if !schema.HasField(f.Name) {
			fields = append(fields, f)
		}
	}
	return batch.NormalizeSchema(arrow.NewSchema(fields, nil)), []connectors.Split{{ID: "inbox"}}, nil
}

var added = []arrow.Field{
	{Name: IDColumn, Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: ReceivedColumn, Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}, Nullable: true},
}

// Open implements connectors.Source. It starts to listen, unless the process was called with its messages.
func (s Source) Open(ctx context.Context, env connectors.Env, schema *arrow.Schema, _ connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	topic, err := s.topic()
	if err != nil {
		return nil, err
	}
	topic.Known = env.Columns
	b := s.newInbox(env, schema)
	var columns []formats.Column
	declared, err := s.format().Describe(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, c := range formats.Columns(schema) {
		switch {
		case declared.HasField(c.Name):
			columns = append(columns, c)
		case c.Name == IDColumn:
			b.id = c.At
		case c.Name == ReceivedColumn:
			b.received = c.At
		}
	}
	if b.decoder, err = s.format().NewDecoder(ctx, topic, columns); err != nil {
		return nil, err
	}
	if b.last, err = b.ids.restore(at); err != nil {
		return nil, err
	}
	b.read = b.last
	h := &handler{
		inbox:     b,
		budget:    &budget{limit: min(cmp.Or(env.BufferBytes, math.MaxInt64), max(maxBudget, s.MaxBody))},
		path:      s.path(),
		idHeaders: []string{"Idempotency-Key", "Webhook-Id"},
		maxBody:   cmp.Or(s.MaxBody, defaultBody),
	}
	if s.IDHeader != "" {
		h.idHeaders = []string{s.IDHeader}
	}
	if mail := connectors.InboxFrom(ctx); mail != nil {
		return openMail(ctx, h, mail)
	}
	if h.token, err = secret.Read(s.TokenFile); err != nil {
		return nil, err
	}
	return serve(ctx, s, h)
}

func (s Source) newInbox(env connectors.Env, schema *arrow.Schema) *inbox {
	_, isJSON := s.format().(formats.JSON)
	return &inbox{
		schema:   schema,
		most:     cmp.Or(env.MaxRows, 8192),
		id:       -1,
		received: -1,
		json:     isJSON,
		log:      cmp.Or(env.Log, slog.New(slog.DiscardHandler)),
		build:    batch.NewBuilder(schema),
		ids:      newIDLog(cmp.Or(s.IDRetention, defaultRetention), wall.Now()),
		pending:  map[digest]*request{},
		unknown:  map[string]int64{},
	}
}
