package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// hosting describes how an administrator enables replication on a server. Hosted services have no
// superuser, so they refuse ALTER SYSTEM.
type hosting struct {
	marker string // a role that only this service has
	// enableDecoding says how to set wal_level to logical. It is empty if ALTER SYSTEM works.
	enableDecoding string
	// allowReplication is the format of the statement that lets a user replicate.
	allowReplication string
}

const alterRoleReplication = "alter role %s replication"

var hostedServices = []hosting{
	{
		marker: "rds_replication",
		enableDecoding: "set rds.logical_replication to 1 in its parameter group (on Aurora, in that of the " +
			"cluster), and reboot it",
		allowReplication: "grant rds_replication to %s",
	},
	{
		marker:           "cloudsqlsuperuser",
		enableDecoding:   "turn on the database flag cloudsql.logical_decoding, which restarts it",
		allowReplication: alterRoleReplication,
	},
	{
		marker:           "azure_pg_admin",
		enableDecoding:   "set the server parameter wal_level to logical, and restart it",
		allowReplication: alterRoleReplication,
	},
	{
		marker:           "neon_superuser",
		enableDecoding:   "enable logical replication in the settings of the Neon project, which restarts it",
		allowReplication: alterRoleReplication,
	},
}

// hostingOf recognizes the service that hosts a server, if any.
func hostingOf(ctx context.Context, db *pgx.Conn) (hosting, error) {
	var roles []string
	if err := db.QueryRow(ctx, "select array(select rolname::text from pg_roles)").Scan(&roles); err != nil {
		return hosting{}, fmt.Errorf("list the roles: %w", err)
	}
	for _, service := range hostedServices {
		if slices.Contains(roles, service.marker) {
			return service, nil
		}
	}
	return hosting{allowReplication: alterRoleReplication}, nil
}
