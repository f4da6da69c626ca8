package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// A listing costs the server a new connection and a dozen queries that are hard to plan. A version costs one
// scan of the system catalogs, and not even that if no transaction has ended since the previous version.
//
// Every change of a catalog row writes a new row version, which has another xmin or ctid. The exceptions are
// the estimates and hints that VACUUM updates in place, on which nothing but ListedTable.Rows and Bytes depends.

// versionedCatalogs lists the catalogs that a listing may read, directly or through a function such as
// pg_get_viewdef. TestEveryCatalogIsClassified says why the others do not matter.
var versionedCatalogs = strings.Fields(`
	pg_aggregate pg_am pg_amop pg_attrdef pg_attribute pg_auth_members pg_cast pg_class pg_collation pg_constraint
	pg_db_role_setting pg_enum pg_extension pg_index pg_inherits pg_language pg_namespace pg_opclass pg_operator
	pg_partitioned_table pg_policy pg_proc pg_range pg_rewrite pg_statistic_ext pg_transform pg_trigger
	pg_ts_config pg_ts_dict pg_type`)

// The job itself changes these catalogs whenever it captures another table. No definition depends on them.
var publicationCatalogs = []string{"pg_publication", "pg_publication_namespace", "pg_publication_rel"}

// serverRun changes with all that a listing reads besides the catalogs: the server, its role and its settings.
const serverRun = `concat_ws(' ', ` + startedAt + `, pg_is_in_recovery(), pg_conf_load_time(), current_user)`

// activity is connectors.CatalogVersion.Activity. On a standby, the text of a snapshot omits the running
// transactions, so it would not show that one of them has ended.
const activity = `case when pg_is_in_recovery() then '' else ` + serverRun + ` || ' ' || pg_current_snapshot() end`

// temporaryObjects defines the temporary schemas and relations, and the parts of these.
const temporaryObjects = `with
	schemas as (select tableoid, oid from pg_namespace where nspname ~ '^pg_(toast_)?temp_'),
	relations as (select tableoid, oid from pg_class where relpersistence = 't'),
	objects as (table schemas union all table relations
		union all select tableoid, oid from pg_type where typnamespace in (select oid from schemas)
		union all select tableoid, oid from pg_constraint where conrelid in (select oid from relations)
		union all select tableoid, oid from pg_attrdef where adrelid in (select oid from relations))`

// relevantRows has the conditions for the catalogs of which a version covers only a part. Many applications
// create temporary tables all the time, and no listing shows them.
var relevantRows = map[string]string{
	"pg_attrdef":    "adrelid not in (select oid from relations)",
	"pg_attribute":  "attrelid not in (select oid from relations)",
	"pg_class":      "relpersistence <> 't'",
	"pg_constraint": "conrelid not in (select oid from relations)",
	"pg_index":      "indrelid not in (select oid from relations)",
	"pg_namespace":  "oid not in (select oid from schemas)",
	"pg_type":       "typnamespace not in (select oid from schemas)",

	"pg_database": "datname = current_database()",
	"pg_depend": "(classid, objid) not in (table objects) and classid not in ('" +
		strings.Join(publicationCatalogs, "'::regclass, '") + "'::regclass)",
}

// versionQuery returns the activity, and digests of the other catalogs and of the publicationCatalogs.
func versionQuery() string {
	rows := func(catalogs ...string) (queries []string) {
		for _, from := range catalogs {
			if condition := relevantRows[from]; condition != "" {
				from += " where " + condition
			}
			queries = append(queries, "select hash_record_extended((xmin, ctid), tableoid::bigint) from "+from)
		}
		return queries
	}
	digest := func(queries []string) string {
		return "(select concat(count(*), ' ', sum(hash)) from (" + strings.Join(queries, " union all ") + ") x(hash))"
	}
	others := append(rows(versionedCatalogs...), rows("pg_database", "pg_depend")...)
	others = append(others, "select hashtextextended(r::text, 0) from pg_roles r") // pg_authid needs a superuser.
	return fmt.Sprintf("%s select %s, %s || ' ' || %s, %s", temporaryObjects, activity, serverRun, digest(others),
		digest(rows(publicationCatalogs...)))
}

// CatalogVersion implements connectors.Versioned.
func (d Database) CatalogVersion(ctx context.Context, earlier connectors.CatalogVersion) (
	connectors.CatalogVersion, error) {
	db, err := d.source(connectors.MirroredTable{}).database().connect(ctx)
	if err != nil {
		return connectors.CatalogVersion{}, markTransient(err)
	}
	defer release(db)
	var now connectors.CatalogVersion
	if earlier.Activity != "" {
		err = db.QueryRow(ctx, "select "+activity).Scan(&now.Activity)
		if now.Activity == earlier.Activity {
			return earlier, nil
		}
	}
	var publications string
	if err == nil {
		err = db.QueryRow(ctx, versionQuery()).Scan(&now.Activity, &now.Definitions, &publications)
	}
	switch {
	case sqlState(err) != "" && !db.IsClosed(): // An administrator may have revoked a catalog, or locked it.
		return connectors.CatalogVersion{}, nil
	case err != nil:
		return connectors.CatalogVersion{}, retry("check whether the catalog has changed: %w", err)
	}
	now.Tables = now.Definitions + " " + publications
	return now, nil
}
