package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Once a publication has the updates and deletes of a table, the server refuses these statements unless
// the table has a replica identity, and the publication has all of its columns. Neither the job nor the
// SQL that it suggests may bring that about.

// publishTable returns the statement that adds the table to its publication, or "" if none is
// needed.
func (s Source) publishTable(c *catalog) string {
	switch {
	case c.Publication.Version == "":
		return s.createPublication(c.Server, c.table.display())
	case c.Published == nil && c.Logged && (!c.Partitioned || c.ViaRoot):
		return s.addToPublication(c.table)
	}
	return ""
}

func (s Source) addToPublication(t *table) string {
	return fmt.Sprintf("alter publication %s add table %s", quoteIfNeeded(s.publication()), t.display())
}

// sharingHint warns that SQL for the default publication does not prepare other copies of the job.
func (s Source) sharingHint() string {
	if !s.hasOwnPublication {
		return ""
	}
	return " (a job in another bucket has another publication, unless the option publication names one for both)"
}

// checkMayPublish returns an error if the job would fail to add the table to its publication.
func (s Source) checkMayPublish(c *catalog, user string) error {
	var f findings
	if sql := s.publishTable(c); sql != "" && s.Create && !c.MayPublish {
		f.add(sql, "user %s lacks permission to add table %s to publication %s%s", user, s.Table, s.publication(),
			s.sharingHint())
	}
	return f.err(" as an administrator")
}

// createPublication returns the statement that creates the publication with some tables, or with
// none.
func (s Source) createPublication(version int, tables ...string) string {
	sql := "create publication " + quoteIfNeeded(s.publication())
	if len(tables) > 0 {
		sql += " for table " + strings.Join(tables, ", ")
	}
	options := "publish_via_partition_root = true"
	if version >= version18 { // also for generated columns that a table gets later
		options += ", publish_generated_columns = stored"
	}
	return sql + " with (" + options + ")"
}

func (s Source) unpublishTable(table tableName) string {
	return fmt.Sprintf("alter publication %s drop table only %s", identifier(s.publication()), table.sql())
}

// unpublishable returns the reason why a replica identity must not have one of the columns, or "".
func (s Source) unpublishable(c *catalog, columns []string) string {
	if c.Server < version18 {
		return ""
	}
	for _, column := range c.table.columns {
		switch {
		case !column.generated || !slices.Contains(columns, column.name):
		case column.virtual:
			return fmt.Sprintf("the virtual generated column %s cannot be published", column.name)
		case c.Publication.Version != "" && !c.Stored:
			return fmt.Sprintf("publication %s omits the generated column %s", s.publication(), column.name)
		}
	}
	return ""
}

// identityObstacle returns a table or partition whose replica identity the publication would not
// cover, and the reason. Both are empty if there is none.
func (s Source) identityObstacle(c *catalog) (relation, reason string) {
	leaves := c.Children
	if !c.Partitioned {
		leaves = []child{{Name: c.table.display(), Leaf: true, Full: c.table.replica == fullIdentity, Identity: c.Key}}
	}
	for _, leaf := range leaves {
		identity := leaf.Identity
		if leaf.Full {
			identity = c.table.generatedColumns()
		}
		if reason := s.unpublishable(c, identity); leaf.Leaf && reason != "" {
			return leaf.Name, reason
		}
	}
	return "", ""
}

// checkPublishable adds the reasons for which the application's writes would fail once the table is
// published.
func (s Source) checkPublishable(f *findings, c *catalog) {
	if relation, reason := s.identityObstacle(c); reason != "" {
		const problem = "publishing table %s would make its updates and deletes fail, because %s, and is part " +
			"of the replica identity of %s"
		if len(c.table.primary) > 0 && s.unpublishable(c, c.table.primary) == "" && c.Listed == "" && !c.Partitioned {
			f.add("alter table "+relation+" replica identity default", problem, s.Table, reason, relation)
		} else {
			f.add("", problem+": use a primary key without generated columns as the replica identity", s.Table,
				reason, relation)
		}
	}
	// A partition inherits the primary key, but no other replica identity.
	if c.Partitioned && len(c.table.primary) == 0 {
		f.add("", "the partitioned table %s has no primary key, so publishing it would make updates and deletes fail "+
			"in each partition that is created later: add a primary key; or give each new partition a replica "+
			"identity, and add the table to publication %s yourself", s.Table, s.publication())
	}
}

// checkPublication adds the ways in which an existing publication filters the table's changes.
func (s Source) checkPublication(f *findings, c *catalog) {
	_, obstacle := s.identityObstacle(c)
	// Other options could break the writes to its other tables, or to this one.
	partitionedWithoutKey := c.Partitioned && len(c.table.primary) == 0
	unsafe := c.Shared || c.Restricted || obstacle != "" || partitionedWithoutKey
	suggest := func(option, problem string) {
		if unsafe {
			f.add("", "publication %s %s: set the option publication to another name", s.publication(), problem)
			return
		}
		f.add("alter publication "+quoteIfNeeded(s.publication())+" set ("+option+")", "publication %s %s",
			s.publication(), problem)
	}
	if !c.Operations && !(s.InsertsOnly && c.Inserts) {
		suggest("publish = 'insert, update, delete, truncate'", "omits some kinds of change")
	}
	if c.Partitioned && !c.ViaRoot {
		suggest("publish_via_partition_root = true",
			"reports the changes of table "+s.Table+" by partition, because it lacks publish_via_partition_root")
	}
	if c.Published != nil && c.Published.Filtered {
		f.add("", "publication %s has a row filter for table %s: use a publication without one, and filter in the job",
			s.publication(), s.Table)
	}
}

// publishSafely runs the statement of publishTable, and rolls it back if the server would then refuse
// to delete from the table. This covers DDL since the checks, and the rules of later versions.
func publishSafely(ctx context.Context, db *pgx.Conn, t *table, sql string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, sql); err != nil {
			return err
		}
		// EXPLAIN checks the replica identity of each partition, but neither locks rows nor fires triggers.
		// It does plan the statement, so a table to which other roles can add code must do without it.
		found, err := findRisks(ctx, tx, tableUse{tables: []string{t.sql()}, writes: true})
		if err != nil || len(found.code) > 0 || len(found.rivals) > 0 {
			return err
		}
		err = pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
			_, err := savepoint.Exec(ctx, "explain delete from "+t.sql())
			return err
		})
		switch sqlState(err) {
		case notInRequiredState, invalidColumnReference:
			return invalid("not run, because the application could no longer change the table: %w; use a primary key "+
				"as its replica identity", withDetail(err))
		case insufficientPrivilege: // an owner may have revoked its own privilege
			return nil
		}
		return err
	})
}
