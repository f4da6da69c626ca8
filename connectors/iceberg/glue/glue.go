// Package glue provides the AWS Glue Data Catalog for package iceberg. Athena and Redshift find tables
// through it. It is a package of its own because Glue's client is large.
//
//	iceberg.Table{Catalog: glue.Catalog{}, Name: "shop.totals", URL: "s3://lake/totals"}
package glue

import (
	"context"
	"fmt"

	"github.com/apache/iceberg-go/catalog"
	iceglue "github.com/apache/iceberg-go/catalog/glue"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

// Catalog is the Data Catalog of the process' AWS account and region.
type Catalog struct{}

// Connect implements iceberg.Catalog.
func (Catalog) Connect(ctx context.Context) (catalog.Catalog, error) {
	session, err := awsauth.Load(ctx)
	if err != nil {
		return nil, err
	}
	c, err := iceglue.NewCatalog(iceglue.WithAwsConfig(session.Config()))
	if err != nil {
		return nil, err
	}
	return client{c}, nil
}

// client gives types to the errors for which iceberg-go has only text.
type client struct{ *iceglue.Catalog }

// CommitTable reports a requirement that fails as a conflict, as a REST catalog does.
func (c client) CommitTable(ctx context.Context, name table.Identifier, needs []table.Requirement,
	updates []table.Update) (table.Metadata, string, error) {
	var wrapped []table.Requirement
	for _, r := range needs {
		wrapped = append(wrapped, requirement{r})
	}
	return c.Catalog.CommitTable(ctx, name, wrapped, updates)
}

type requirement struct{ table.Requirement }

func (r requirement) Validate(current table.Metadata) error {
	if err := r.Requirement.Validate(current); err != nil {
		return fmt.Errorf("%w: %w", table.ErrCommitFailed, err)
	}
	return nil
}
