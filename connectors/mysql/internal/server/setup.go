package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Settings describes a server and the user's privileges on it.
type Settings struct {
	// ID is unique among the servers of a replication topology.
	ID string
	// FoldsNames means that the names of databases and tables ignore case.
	FoldsNames bool
	Account    string // of the user, in SQL
	// IsSuperuser means that the user has SUPER or all privileges on the server.
	IsSuperuser bool
	// Now is the server's time, and Started is no later than the start of its process. Both are in
	// Unix seconds.
	Now, Started int64
	// Problems lists the reasons that the binlog cannot be read, and Remedies the SQL to fix them.
	Problems, Remedies []string

	variables       map[string]string
	logged, ignored []string // the databases in the binlog's filters
}

// Settings checks the server and the user.
func (c *Conn) Settings() (*Settings, error) {
	variables, err := c.variables(`show global variables where variable_name in ('log_bin', 'binlog_format',
		'binlog_row_image', 'binlog_row_metadata', 'binlog_row_value_options', 'gtid_mode', 'gtid_slave_pos',
		'log_slave_updates', 'log_replica_updates', 'server_id', 'server_uuid', 'lower_case_table_names',
		'binlog_expire_logs_seconds', 'binlog_expire_logs_auto_purge', 'expire_logs_days', 'basedir', 'aurora_version')`)
	if err != nil {
		return nil, fmt.Errorf("read the server's settings: %w", err)
	}
	if _, ok := variables["binlog_row_metadata"]; !ok {
		return nil, Invalid("the server has version %s, whose binlog lacks the names of columns: upgrade to "+
			"MySQL 8.0 or MariaDB 10.5", c.client.GetServerVersion())
	}
	s := &Settings{variables: variables, ID: variables[c.idVariable()]}
	s.FoldsNames = variables["lower_case_table_names"] != "0"
	if s.Now, s.Started, err = c.clock(); err != nil {
		return nil, fmt.Errorf("read the server's uptime: %w", err)
	}
	s.checkVariables(c.MariaDB)
	if err := c.checkGrants(s); err != nil {
		return nil, fmt.Errorf("read the user's privileges: %w", err)
	}
	if len(s.Problems) > 0 {
		return s, nil
	}
	status, err := c.status()
	if err != nil {
		return nil, fmt.Errorf("read the state of the binlog: %w", err)
	}
	isComma := func(r rune) bool { return r == ',' }
	s.logged, s.ignored = strings.FieldsFunc(status[2], isComma), strings.FieldsFunc(status[3], isComma)
	return s, nil
}

// clock returns Settings.Now and Settings.Started.
func (c *Conn) clock() (now, started int64, err error) {
	text, err := c.value("select unix_timestamp()")
	if err != nil {
		return 0, 0, err
	}
	status, err := c.variables("show global status like 'Uptime'")
	now, _ = strconv.ParseInt(text, 10, 64) // the server has sent numbers
	uptime, _ := strconv.ParseInt(status["uptime"], 10, 64)
	return now, now - uptime, err
}

// idVariable names the variable with Settings.ID.
func (c *Conn) idVariable() string {
	if c.MariaDB {
		return "server_id"
	}
	return "server_uuid"
}

func (s *Settings) checkVariables(mariaDB bool) {
	v, set := s.variables, "set persist "
	if mariaDB {
		set = "set global "
	}
	if v["log_bin"] != "ON" {
		s.add("the server has no binlog: " + s.enableBinlog())
	}
	for _, want := range [][2]string{
		{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_metadata", "FULL"},
		{"binlog_row_value_options", ""},
	} {
		if name, value := want[0], want[1]; v[name] != value {
			s.add(fmt.Sprintf("%s is '%s', not '%s'", name, v[name], value), set+name+" = "+literal(value))
		}
	}
	// The mode can change by only one step at a time.
	modes := []string{"OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"}
	if !mariaDB && v["gtid_mode"] != "ON" {
		steps := []string{set + "enforce_gtid_consistency = ON"}
		for _, mode := range modes[slices.Index(modes, v["gtid_mode"])+1:] {
			steps = append(steps, set+"gtid_mode = "+mode)
		}
		s.add(fmt.Sprintf("gtid_mode is '%s', not 'ON'", v["gtid_mode"]), steps...)
	}
	// MariaDB omits replicated changes by default, and MySQL only if it is told to.
	omitsReplicated := v["log_slave_updates"] == "OFF" || v["log_replica_updates"] == "OFF"
	if omitsReplicated && (!mariaDB || v["gtid_slave_pos"] != "") {
		s.add("the binlog lacks the changes that the server replicates: set log_slave_updates in its option " +
			"file, and restart it")
	}
	// RDS lets no user set a global variable.
	if s.isRDS() && len(s.Remedies) > 0 {
		s.Remedies = nil
		note := "change these settings in the server's parameter group (on Aurora, in that of the cluster), and reboot it"
		if !mariaDB && v["gtid_mode"] != "ON" {
			note += "; gtid_mode is named gtid-mode there, and needs enforce_gtid_consistency = ON"
		}
		s.add(note)
	}
}

func (s *Settings) isAurora() bool { return s.variables["aurora_version"] != "" }

// isRDS reports whether Amazon RDS hosts the server, which includes Aurora.
func (s *Settings) isRDS() bool {
	return s.isAurora() || strings.HasPrefix(s.variables["basedir"], "/rdsdbbin/")
}

func (s *Settings) enableBinlog() string {
	switch {
	case s.isAurora():
		return "set binlog_format to ROW in the cluster's parameter group, and reboot it"
	case s.isRDS():
		return "turn on its automated backups"
	}
	return "add log_bin to its option file, remove skip_log_bin, and restart it"
}

func (c *Conn) checkGrants(s *Settings) error {
	account, err := c.value("select current_user()")
	if err != nil {
		return err
	}
	at := max(0, strings.LastIndexByte(account, '@'))
	s.Account = literal(account[:at]) + "@" + literal(strings.TrimPrefix(account[at:], "@"))
	grants, err := c.rows("show grants") // unlike information_schema, it includes role privileges
	if err != nil {
		return err
	}
	var global string
	for _, grant := range grants {
		if privileges, _, ok := strings.Cut(grant[0], " ON *.* TO "); ok {
			global += strings.TrimPrefix(privileges, "GRANT ") + ", "
		}
	}
	s.IsSuperuser = strings.Contains(global, "SUPER,") || strings.Contains(global, "ALL PRIVILEGES,")
	needed := []string{"REPLICATION SLAVE", "REPLICATION CLIENT"}
	if c.MariaDB {
		needed[1] = "BINLOG MONITOR"
	}
	for _, privilege := range needed {
		if !strings.Contains(global, privilege+",") && !strings.Contains(global, "ALL PRIVILEGES,") {
			s.add(fmt.Sprintf("user %s lacks the privilege %s", s.Account, privilege),
				fmt.Sprintf("grant %s on *.* to %s", strings.ToLower(privilege), s.Account))
		}
	}
	return nil
}

func (s *Settings) add(problem string, remedies ...string) {
	s.Problems, s.Remedies = append(s.Problems, problem), append(s.Remedies, remedies...)
}

// Err returns an error with all problems and their remedies, or nil.
func (s *Settings) Err() error {
	if len(s.Problems) == 0 {
		return nil
	}
	problems := strings.Join(s.Problems, "; ")
	if len(s.Remedies) == 0 {
		return Invalid("%s", problems)
	}
	note := ""
	if !strings.HasPrefix(s.Remedies[0], "grant") {
		note = "\nOpen connections keep some of their settings, so let the application reconnect. Put the settings " +
			"into the option file of MariaDB, or the parameter group of a managed server.\n"
	}
	return Invalid("%s. Run this SQL as an administrator:\n\n%s;\n%s", problems, strings.Join(s.Remedies, ";\n"), note)
}

// logs reports whether the binlog's filters let the changes of a database pass.
func (s *Settings) logs(database string) bool {
	if len(s.logged) > 0 {
		return slices.Contains(s.logged, database)
	}
	return !slices.Contains(s.ignored, database)
}

// Retention returns how long the server keeps a file of the binlog, or 0 if it has no such limit.
func (s *Settings) Retention() time.Duration {
	if s.variables["binlog_expire_logs_auto_purge"] == "OFF" {
		return 0
	}
	// A server has one of the two or both.
	if seconds, _ := strconv.Atoi(s.variables["binlog_expire_logs_seconds"]); seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	days, _ := strconv.ParseFloat(s.variables["expire_logs_days"], 64)
	return time.Duration(days * float64(24*time.Hour))
}

// Fold returns the form in which the server compares the name of a database or a table.
func (s *Settings) Fold(name string) string {
	if s.FoldsNames {
		return strings.ToLower(name)
	}
	return name
}
