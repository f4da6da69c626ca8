package iceberg

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/catalog/rest"
	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

// Table locates a table, either by its folder or by its name in a catalog.
type Table struct {
	// URL is the table's folder: a path or a bucket's URL. With a Catalog it is the location of a new
	// table, and may be empty. A source also accepts the URL of a metadata file.
	URL string
	// Catalog holds the table. If it is nil, the folder is its own catalog.
	Catalog Catalog
	// Name is the table's name in the Catalog, as namespace.table.
	Name string
}

// Catalog connects to a catalog service. Its implementations are REST, S3Tables and glue.Catalog.
type Catalog interface {
	// Connect returns a client, which is closed after use if it is an io.Closer. The client must not
	// keep the context.
	Connect(context.Context) (catalog.Catalog, error)
}

// REST is a catalog with Iceberg's REST protocol. The credentials for S3 that it vends take precedence over
// those of the process.
type REST struct {
	// URL is the catalog's base URL, without /v1.
	URL string
	// Warehouse selects a warehouse, if the catalog has several.
	Warehouse string
	// TokenFile names a file with a bearer token. It is read again after a failure.
	TokenFile string
	// CredentialFile names a file with client_id:client_secret, for OAuth.
	CredentialFile string
	// Scope is the OAuth scope. It defaults to catalog.
	Scope string
}

// Connect implements Catalog.
func (r REST) Connect(ctx context.Context) (catalog.Catalog, error) {
	options := []rest.Option{rest.WithWarehouseLocation(r.Warehouse)}
	if r.Scope != "" {
		options = append(options, rest.WithScope(r.Scope))
	}
	for _, secret := range []struct {
		file   string
		option func(string) rest.Option
	}{{r.TokenFile, rest.WithOAuthToken}, {r.CredentialFile, rest.WithCredential}} {
		if secret.file == "" {
			continue
		}
		text, err := os.ReadFile(secret.file)
		if err != nil {
			return nil, invalidf("read the catalog's credentials: %w", err)
		}
		options = append(options, secret.option(strings.TrimSpace(string(text))))
	}
	return rest.NewCatalog(ctx, "sabot", r.URL, options...)
}

// S3Tables is a table bucket of Amazon S3 Tables, which maintains its tables itself.
type S3Tables struct {
	// ARN has the form arn:aws:s3tables:REGION:ACCOUNT:bucket/NAME.
	ARN string
}

// Connect implements Catalog.
func (s S3Tables) Connect(ctx context.Context) (catalog.Catalog, error) {
	bucket, err := arn.Parse(s.ARN)
	if err != nil || bucket.Service != "s3tables" {
		return nil, invalidf("%q is not the ARN of a table bucket", s.ARN)
	}
	session, err := awsauth.Load(ctx)
	if err != nil {
		return nil, err
	}
	endpoint := session.Endpoint(ctx, "S3Tables")
	if endpoint == "" {
		endpoint = "https://s3tables." + bucket.Region + ".amazonaws.com"
	}
	return rest.NewCatalog(ctx, "sabot", strings.TrimRight(endpoint, "/")+"/iceberg", rest.WithWarehouseLocation(s.ARN),
		rest.WithAwsConfig(session.Config()), rest.WithSigV4RegionSvc(bucket.Region, "s3tables"))
}

// Identity implements connectors.Identifier. It omits the addresses of servers, which may change.
func (t Table) Identity() string {
	if t.Catalog != nil {
		return "iceberg " + t.Name
	}
	folder, _, _ := strings.Cut(t.URL, "?")
	return "iceberg " + strings.TrimRight(folder, "/")
}

func (t Table) validate() error {
	_, managed := t.Catalog.(S3Tables)
	switch namespace, name, _ := strings.Cut(t.Name, "."); {
	case t.Catalog == nil && t.Name != "":
		return invalidf("the table %s needs a catalog; without one, give only the url of its folder", t.Name)
	case t.Catalog == nil && t.URL == "":
		return invalidf("iceberg needs the url of the table's folder, or a catalog and a table")
	case t.Catalog != nil && (namespace == "" || name == ""):
		return invalidf("with a catalog, table must have the form namespace.name, not %q", t.Name)
	case managed && t.URL != "":
		return invalidf("S3 Tables chooses the location of a table: remove url")
	}
	return nil
}

// open returns a handle that has not been loaded. The caller closes it.
func (t Table) open(ctx context.Context) (*lake.Table, error) {
	if err := t.validate(); err != nil {
		return nil, err
	}
	var client catalog.Catalog
	if t.Catalog != nil {
		ctx, cancel := context.WithTimeout(ctx, lake.CatalogTimeout)
		defer cancel()
		var err error
		if client, err = t.Catalog.Connect(ctx); err != nil {
			return nil, fmt.Errorf("connect to the catalog: %w", err)
		}
	}
	return lake.Open(t.URL, client, strings.Split(t.Name, "."))
}

// explain adds the table to an error, and gives a kind to the errors of iceberg-go.
func (t Table) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, lake.ErrNoTable), errors.Is(err, rest.ErrBadRequest), errors.Is(err, rest.ErrForbidden),
		errors.Is(err, rest.ErrUnauthorized):
		err = base.WithKind(base.Invalid, err)
	case base.KindOf(err) == base.Internal:
		err = base.WithKind(base.Retry, err)
	}
	return fmt.Errorf("%s: %w", t.Identity(), err)
}

func invalidf(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf(format, args...))
}
