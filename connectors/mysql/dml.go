package mysql

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// The log may have a statement in place of its rows. That concerns only the statement's target, unless a trigger or
// a view runs other code. The catalog shows that, but may be ahead of the log. So the position lists the tables that
// the reader has trusted, until the log has caught up with the lookup and shown no DDL on them.

// tableUse is a table that a statement reads or writes.
type tableUse struct {
	name    connectors.TableName
	isWrite bool
}

// applyDML handles a statement that the log has in place of its rows.
func (f *feed) applyDML(s statement.Statement) error {
	why := "transaction " + f.transaction() + " has a statement instead of its rows, because a session has set " +
		"binlog_format"
	uses := []tableUse{{s.Target, true}}
	for _, name := range s.Reads {
		if name.Schema != "mysql" { // it has no code of the application, and the user may not see it
			uses = append(uses, tableUse{name, false})
		}
	}
	for _, use := range uses {
		if use.name.Table == "" || !utf8.ValidString(use.name.String()) {
			return f.abandonAll(why)
		}
		switch trusted, err := f.trusts(use); {
		case err != nil:
			return err
		case !trusted && use.isWrite:
			return f.abandonAll(fmt.Sprintf("%s, and %s is a view, has triggers, or hides them from a user without the "+
				"TRIGGER privilege", why, use.name))
		case !trusted:
			return f.abandonAll(fmt.Sprintf("%s, and %s may be a view that calls a function", why, use.name))
		}
	}
	for _, to := range f.targetsNamed(s.Target) {
		if err := f.abandon(to.table, connectors.Incomplete, why); err != nil {
			return err
		}
	}
	return nil
}

// trusts reports whether the use of a table runs no stored code, according to the catalog.
func (f *feed) trusts(use tableUse) (trusted bool, err error) {
	trusted, known := f.trusted[use]
	if known {
		return trusted, nil
	}
	lookUp := f.conn.IsBaseTable
	if use.isWrite {
		lookUp = f.conn.WritesOnlyItself
	}
	if trusted, err = lookUp(f.settings, use.name); err != nil {
		return false, err
	}
	f.trusted[use] = trusted
	if trusted {
		f.log.Trusted = append(f.log.Trusted, f.settings.FoldTable(use.name))
	}
	return trusted, nil
}

// revokeTrust handles DDL that may have removed a trigger or a view before the catalog was asked.
func (f *feed) revokeTrust(s statement.Statement) error {
	clear(f.trusted)
	for _, name := range f.log.Trusted {
		replaces := func(c statement.Change) bool {
			changed := f.settings.FoldTable(c.Table)
			return c.Effect == statement.Replaces && (changed == name || changed == connectors.TableName{Schema: name.Schema})
		}
		if s.DropsTrigger || slices.ContainsFunc(s.Changes, replaces) {
			return f.abandonAll(fmt.Sprintf("a session with another binlog_format has logged a statement on %s, "+
				"whose trigger or view may have been dropped since", name))
		}
	}
	return nil
}
