package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// checkSetup returns an error that lists all unmet prerequisites for capturing a table, with the
// SQL that fixes them. Missing objects are accepted if Create is set. If c is nil, only the server is
// checked.
func (s Source) checkSetup(ctx context.Context, db *pgx.Conn, c *catalog, slot string) error {
	var f findings
	if c != nil {
		if err := requirePrivileges(ctx, db, &f, c.table, "select"); err != nil {
			return err
		}
	}
	server, err := s.checkServer(ctx, db, &f, slot)
	if err != nil {
		return err
	}
	if c == nil {
		return f.err("")
	}
	if err := s.checkStandby(server); err != nil {
		return err
	}
	// The order of the findings is the order of the suggested SQL. The publication must precede the
	// slot, or the server cannot decode the log between the two.
	s.checkTable(&f, c, db.Config().User)
	// While a problem has no SQL that solves it, publishing the table may break the application.
	if len(f.sql) < len(f.problems) {
		return f.err("")
	}
	if sql := s.publishTable(c); sql != "" && (!s.Create || c.Standby) {
		f.add(sql, "publication %s does not exist, or does not include table %s%s", s.publication(), s.Table,
			s.sharingHint())
	}
	return s.checkSlotSetup(&f, server, slot, "")
}

// serverSetup has the facts about a server that do not depend on a table.
type serverSetup struct {
	version             int
	freeSlots           int
	standby             bool
	hasSlot, usableSlot bool
}

// checkServer adds the settings and privileges that replication lacks.
func (s Source) checkServer(ctx context.Context, db *pgx.Conn, f *findings, slot string) (serverSetup, error) {
	var server serverSetup
	var level string
	var replicates bool
	err := db.QueryRow(ctx, `select current_setting('wal_level'), current_setting('server_version_num')::int,
		pg_is_in_recovery(), (select rolreplication or rolsuper from pg_roles where rolname = current_user)
			or exists (select from pg_roles where rolname = 'rds_replication' and pg_has_role(oid, 'member')),
		exists (select from pg_replication_slots where slot_name = $1),
		exists (select from pg_replication_slots
			where slot_name = $1 and plugin = 'pgoutput' and database = current_database()),
		current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots)`,
		slot).Scan(&level, &server.version, &server.standby, &replicates, &server.hasSlot, &server.usableSlot,
		&server.freeSlots)
	if err != nil {
		return server, fmt.Errorf("read the settings for replication: %w", err)
	}
	if level == "logical" && replicates {
		return server, nil
	}
	host, err := hostingOf(ctx, db)
	if err != nil {
		return server, err
	}
	const wrongLevel = "the server's wal_level is %s, not logical: %s"
	if level != "logical" && host.enableDecoding != "" {
		f.add("", wrongLevel, level, host.enableDecoding)
	} else if level != "logical" {
		f.add("alter system set wal_level = logical", wrongLevel, level, "restart it after the change")
	}
	if !replicates {
		user := db.Config().User
		f.add(fmt.Sprintf(host.allowReplication, quoteIfNeeded(user)), "user %s lacks the REPLICATION privilege", user)
	}
	return server, nil
}

func (s Source) checkStandby(server serverSetup) error {
	if server.standby && server.version < version16 {
		return invalid("%s is a standby, which cannot decode its log before PostgreSQL 16: connect to the primary",
			s.database())
	}
	return nil
}

// checkSlotSetup adds the problems of the slot, and returns the error for all findings. The hint, which
// may be empty, names an alternative to the SQL of the earlier findings.
func (s Source) checkSlotSetup(f *findings, server serverSetup, slot, hint string) error {
	// A standby is read-only, except for its slots.
	if server.standby && len(f.problems) > 0 {
		return f.err(" on the primary")
	}
	switch {
	case server.hasSlot && !server.usableSlot:
		f.add("", "replication slot %s belongs to another database or plugin: choose another name for the slot", slot)
	case !server.hasSlot && !s.createsSlot():
		f.add(createSlot(slot, hasFailoverSlots(server.version, server.standby)),
			"replication slot %s does not exist", slot)
		hint = ", or set create = true to have the publication and the slot created"
	}
	return f.err(hint)
}

// checkTable adds the reasons for which a snapshot and the log would cover different rows, or for
// which publishing the table would make the application's own updates fail.
func (s Source) checkTable(f *findings, c *catalog, user string) {
	if !c.Logged {
		f.add("", "%s is a view, a foreign table or an unlogged table, so the log does not have its changes", s.Table)
		return
	}
	s.checkIdentity(f, c)
	if c.ForeignCode != "" {
		f.add("", "table %s cannot be read, because %s", s.Table, c.ForeignCode)
	}
	if c.RowSecurity {
		f.add("alter role "+quoteIfNeeded(user)+" bypassrls",
			"row-level security hides rows of table %s from user %s, but does not apply to the log", s.Table, user)
	}
	for _, k := range c.Key {
		if c.table.column(k).generated {
			f.add("", "the key of table %s has the generated column %s, which the log lacks", s.Table, k)
		}
	}
	if !c.Partitioned && len(c.Children) > 0 {
		f.add("", "table %s inherits from table %s, and inheritance is not supported: use declarative "+
			"partitioning, or capture the child tables and combine them with a union", c.Children[0].Name, s.Table)
	}
	// Changes are logged by the leaf partitions, so each needs its own replica identity.
	for _, child := range c.Children {
		switch {
		case !c.Partitioned, !child.Leaf:
		case !child.Logged:
			f.add("", "partition %s of table %s is foreign or unlogged, so the log does not have its changes",
				child.Name, s.Table)
		case !child.Full && (len(c.Key) == 0 || !containsAll(child.Identity, c.Key)):
			s.suggestFullIdentity(f, c, child.Name,
				"the log does not identify the changed rows of partition "+child.Name+" of table "+s.Table)
		}
	}
	if c.Shadowed != "" {
		f.add("", "publication %s reports the changes of partition %s under its parent table: capture the parent, or "+
			"give this source its own publication and slot", c.Shadowed, s.Table)
	}
	if c.Published == nil {
		s.checkPublishable(f, c)
	}
	// A missing publication is created with the right options.
	if c.Publication.Version != "" {
		s.checkPublication(f, c)
	}
}

func containsAll[T comparable](all, some []T) bool {
	return !slices.ContainsFunc(some, func(x T) bool { return !slices.Contains(all, x) })
}
