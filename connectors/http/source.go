package http

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/messaging"
	"github.com/sabot-stream/sabot/connectors/internal/metadata"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/compression"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Metadata columns that a Source adds.
const (
	IDColumn       = "_id"       // the id of the request, if it has one
	ReceivedColumn = "_received" // when the request arrived
)

// Source receives rows from POST requests. It has one split, so only one worker listens.
type Source struct {
	Listen string         // such as 127.0.0.1:8080 or :8080; ignored on Lambda
	Path   string         // defaults to /
	Format formats.Format // body format; defaults to JSON
	Schema *arrow.Schema  // defaults to the fields of Like, then to the format's schema
	Like   any            // a struct, or a pointer to one, whose fields are the columns
	// Records is the dotted path of the array in each JSON document whose elements are the rows.
	Records string
	// Compression is the codec of each message. By default, it is detected for text formats only.
	Compression compression.Codec
	TokenFile   string // optional; holds the bearer token that requests must carry
	CertFile    string // PEM certificate chain; enables TLS
	KeyFile     string // the certificate's key
	// IDHeader names the request id header. It defaults to Idempotency-Key, then Webhook-Id.
	IDHeader string
	// IDRetention is the deduplication window, 15 minutes by default. The source accepts at most
	// 250,000 ids per window.
	IDRetention time.Duration
	MaxBody     int64 // body limit in bytes, after decompression; defaults to 16 MiB
}

const defaultBody = 16 << 20

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{
		Location:  "http inbox " + s.path(),
		Transient: true,
		Listen:    s.Listen,
		Columns:   connectors.DeclaredIf(s.Schema != nil || s.Like != nil),
		Prunes:    true,
	}
}

func (s Source) path() string { return cmp.Or(s.Path, "/") }

func (s Source) format() formats.Format { return messaging.OrJSON(s.Format) }

func (s Source) framing() messaging.Framing {
	return messaging.Framing{Format: s.format(), Records: s.Records, Compression: s.Compression}
}

func invalid(format string, args ...any) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf(format, args...))
}

func (s Source) input() messaging.Input {
	return messaging.Input{
		Name:     strings.Trim(s.path(), "/"),
		Format:   s.format(),
		Schema:   s.Schema,
		Like:     s.Like,
		Metadata: metadataColumns,
	}
}

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	var bad []error
	if event := connectors.InboxFrom(ctx); event != nil {
		event.Subscribe()
	} else if _, _, err := net.SplitHostPort(s.Listen); err != nil {
		bad = append(bad,
			invalid("the address to listen on is %q, but must be host:port, such as 127.0.0.1:8080", s.Listen))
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
	_, err := secret.Read(s.TokenFile)
	if err := errors.Join(append(bad, err, s.format().Validate(), s.framing().Validate())...); err != nil {
		return nil, nil, sabot.WithKind(sabot.Invalid, err)
	}
	schema, err := s.input().Describe(ctx, req.Known)
	if dryrun.Checking(ctx) && connectors.InboxFrom(ctx) == nil { // A function does not listen.
		s.checkListener(ctx, req.Known != nil)
	}
	return schema, []connectors.Split{{ID: "inbox"}}, err
}

var metadataColumns = metadata.Columns{
	{Name: IDColumn, Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: ReceivedColumn, Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}, Nullable: true},
}

// Open implements connectors.Source. It starts listening, except on Lambda.
func (s Source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	b := s.newInbox(req, req.Schema)
	var err error
	if b.decoder, b.metadata, err = s.input().NewDecoder(ctx, req, req.Schema); err != nil {
		return nil, err
	}
	if b.checkUnread, err = s.newUnreadCheck(ctx, req); err != nil {
		return nil, err
	}
	// Restore the committed ids before accepting requests, or a retry could be counted twice.
	if b.last, err = b.ids.restore(req.Position); err != nil {
		return nil, err
	}
	b.read = b.last
	h := &handler{
		inbox:     b,
		budget:    &budget{limit: min(cmp.Or(req.BufferBytes, math.MaxInt64), max(maxBudget, s.MaxBody))},
		path:      s.path(),
		idHeaders: []string{"Idempotency-Key", "Webhook-Id"},
		maxBody:   cmp.Or(s.MaxBody, defaultBody),
	}
	if s.IDHeader != "" {
		h.idHeaders = []string{s.IDHeader}
	}
	if event := connectors.InboxFrom(ctx); event != nil {
		return openEvent(ctx, h, event)
	}
	if h.token, err = secret.Read(s.TokenFile); err != nil {
		return nil, err
	}
	return serve(ctx, s, h)
}

// newUnreadCheck returns inbox.checkUnread.
func (s Source) newUnreadCheck(ctx context.Context, req connectors.OpenRequest) (
	func(context.Context, []byte) error, error) {
	var unread []arrow.Field
	for _, f := range cmp.Or(req.Described, req.Schema).Fields() {
		read, ok := req.Schema.FieldsByName(f.Name)
		if batch.Supported(f.Type) && (!ok || !arrow.TypeEqual(read[0].Type, f.Type)) {
			unread = append(unread, f)
		}
	}
	if unread == nil {
		return nil, nil
	}
	schema := arrow.NewSchema(unread, new(req.Schema.Metadata()))
	decoder, toFill, err := s.input().NewDecoder(ctx, req, schema)
	if err != nil || len(toFill) == len(unread) {
		return nil, err
	}
	scratch := batch.NewBuilder(schema)
	return func(ctx context.Context, record []byte) error {
		defer scratch.Truncate(0)
		defer formats.TakeUnknown(decoder) // The inbox's own decoder reports them.
		return decoder.Decode(ctx, scratch, record)
	}, nil
}

func (s Source) newInbox(req connectors.OpenRequest, schema *arrow.Schema) *inbox {
	framing := s.framing()
	framing.Limit = int(cmp.Or(s.MaxBody, defaultBody))
	if req.Pace != nil {
		req.MaxRows = 0 // a slow function must not lower the size of the requests that are accepted
	}
	return &inbox{
		schema:  schema,
		maxRows: cmp.Or(req.MaxRows, 8192),
		pace:    req.Pace,
		unpack:  framing.NewUnpacker(),
		schemas: messaging.NewSchemas(s.format(), ""),
		batches: s.Records != "",
		log:     cmp.Or(req.Log, slog.New(slog.DiscardHandler)),
		build:   batch.NewBuilder(schema),
		ids:     newIDLog(cmp.Or(s.IDRetention, defaultRetention), wall.Now()),
		pending: map[digest]*request{},
		unknown: map[string]int64{},
	}
}

// Redecode implements connectors.Redecoder.
func (s Source) Redecode(ctx context.Context, req connectors.OpenRequest) (
	connectors.RedecodeFunc, error) {
	b := s.newInbox(req, req.Schema)
	var err error
	b.decoder, b.metadata, err = s.input().NewDecoder(ctx, req, req.Schema)
	return messaging.Redecode(b.unpack, func(to *batch.Builder, record []byte, from receipt) error {
		b.build = to
		return b.appendRow(ctx, record, from.ID, from.Received)
	}), err
}
