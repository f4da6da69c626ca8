package server

import "github.com/sabot-stream/sabot/connectors"

// WritesOnlyItself reports whether a write to a table is certain to change no other table, except through
// foreign keys. That takes a base table without triggers. The server shows these only to a user who has the
// TRIGGER privilege.
func (c *Conn) WritesOnlyItself(s *Settings, name connectors.TableName) (bool, error) {
	schema, table := literal(s.Fold(name.Schema)), literal(s.Fold(name.Table))
	granted := ` where privilege_type = 'TRIGGER'
		and grantee = concat('\'', replace(current_user(), '@', '\'@\''), '\'')`
	answer, err := c.value(`select exists (select 1 from information_schema.tables
			where table_schema = ` + schema + ` and table_name = ` + table + ` and table_type = 'BASE TABLE')
		and not exists (select 1 from information_schema.triggers
			where event_object_schema = ` + schema + ` and event_object_table = ` + table + `)
		and (exists (select 1 from information_schema.user_privileges` + granted + `)
			or exists (select 1 from information_schema.schema_privileges` + granted + `
				and ` + schema + ` like table_schema)
			or exists (select 1 from information_schema.table_privileges` + granted + `
				and table_schema = ` + schema + ` and table_name = ` + table + `))`)
	return answer == "1", err
}

// IsBaseTable reports whether a name belongs to a table that the user can see, and not to a view.
func (c *Conn) IsBaseTable(s *Settings, name connectors.TableName) (bool, error) {
	answer, err := c.value(`select count(*) from information_schema.tables where table_type = 'BASE TABLE'
		and table_schema = ` + literal(s.Fold(name.Schema)) + ` and table_name = ` + literal(s.Fold(name.Table)))
	return answer == "1", err
}
