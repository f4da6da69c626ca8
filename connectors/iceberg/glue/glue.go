// Package glue provides the AWS Glue Data Catalog for package iceberg. Athena and Redshift find tables
// through it. It is a package of its own because Glue's client is large.
//
//	iceberg.Table{Catalog: glue.Catalog{}, Name: "shop.totals", URL: "s3://lake/totals"}
package glue

import (
	"context"

	"github.com/apache/iceberg-go/catalog"
	iceglue "github.com/apache/iceberg-go/catalog/glue"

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
	return iceglue.NewCatalog(iceglue.WithAwsConfig(session.Config()))
}
