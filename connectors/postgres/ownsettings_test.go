package postgres

import (
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// harmlessCategories matches the categories of settings that concern how the server runs, and not what it computes.
const harmlessCategories = `^(Autovacuum|Connections and|Developer|Error Handling|File Locations|Lock Management|` +
	`Query Tuning|Replication|Reporting and Logging|Resource Usage|Statistics|Vacuuming|Write-Ahead Log)`

// otherSettings has the remaining settings that are not valueSettings, by the reason.
var otherSettings = map[string]string{
	"the job applies it":                    "search_path",
	"the collation of each column has it":   "lc_collate lc_ctype",
	"it affects what Sabot does not have":   "default_text_search_config lo_compat_privileges xmlbinary xmloption",
	"the job reads all rows, or none":       "gin_fuzzy_search_limit row_security",
	"it affects only an order that is open": "synchronize_seqscans",
	"it affects only messages, and what is refused": `backslash_quote check_function_bodies client_encoding
		client_min_messages escape_string_warning icu_validation_level lc_messages restrict_nonsystem_relation_kind`,
	"it affects only transactions": `default_transaction_deferrable default_transaction_isolation
		default_transaction_read_only idle_in_transaction_session_timeout idle_session_timeout lock_timeout
		statement_timeout transaction_deferrable transaction_isolation transaction_read_only transaction_timeout`,
	"it affects only writes and maintenance": `allow_alter_system createrole_self_grant default_table_access_method
		default_tablespace default_toast_compression event_triggers gin_pending_list_limit session_replication_role
		temp_tablespaces vacuum_failsafe_age vacuum_freeze_min_age vacuum_freeze_table_age
		vacuum_multixact_failsafe_age vacuum_multixact_freeze_min_age vacuum_multixact_freeze_table_age`,
	"it locates code": `dynamic_library_path extension_control_path jit_provider local_preload_libraries
		session_preload_libraries shared_preload_libraries`,
	"it describes the server": `block_size data_checksums data_directory_mode debug_assertions huge_pages_status
		in_hot_standby integer_datetimes max_function_args max_identifier_length max_index_keys num_os_semaphores
		segment_size server_version server_version_num shared_memory_size shared_memory_size_in_huge_pages ssl_library
		wal_block_size wal_segment_size`,
}

func TestEverySettingIsClassified(t *testing.T) {
	var others []string
	for _, names := range otherSettings {
		others = append(others, strings.Fields(names)...)
	}
	for _, server := range []*servertest.Postgres{servertest.StartPostgres(t), servertest.StartLatestPostgres(t)} {
		query := "select lower(name) from pg_settings where category !~ '" + harmlessCategories + "'"
		for _, name := range server.Database(t).Rows(query) {
			if valueSettings[name] == nil && !slices.Contains(others, name) {
				t.Errorf("if %s can change a value, add it to valueSettings and settings.StyleOf, or else to "+
					"otherSettings", name)
			}
		}
	}
}
