package pgcatalog

import (
	"net/netip"
	"time"
)

// Activity describes a session of a server.
type Activity struct {
	ProcessID                   uint32
	User, Database, Application string
	Client                      netip.AddrPort // may be zero
	State                       string         // as in Postgres
	Query                       string         // the current or the last one

	Start, TransactionStart, QueryStart, StateChange time.Time // each may be zero
}

// activity lists pg_stat_activity.
func (c *Catalog) activity() (rows []row) {
	all := []Activity{{ProcessID: c.ProcessID, User: c.User, Database: c.Database, State: "active", Query: c.Statement}}
	if c.Activities != nil {
		all = c.Activities()
	}
	for _, a := range all {
		r := row{"datname": a.Database, "pid": a.ProcessID, "usename": a.User, "application_name": a.Application,
			"state": nullIfEmpty(a.State), "query": a.Query, "backend_type": "client backend"}
		if a.ProcessID == c.ProcessID { // An earlier statement of this query may have set it.
			r["application_name"] = c.Settings.Value("application_name")
		}
		// Only the session's own user and database have fixed OIDs.
		if a.User == c.User {
			r["usesysid"] = userOID
		}
		if a.Database == c.Database {
			r["datid"] = databaseOID
		}
		if a.Client.IsValid() {
			r["client_addr"], r["client_port"] = a.Client.Addr().Unmap().WithZone(""), a.Client.Port()
		}
		for column, t := range map[string]time.Time{"backend_start": a.Start, "xact_start": a.TransactionStart,
			"query_start": a.QueryStart, "state_change": a.StateChange} {
			if !t.IsZero() {
				r[column] = t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
			}
		}
		rows = append(rows, r)
	}
	return rows
}
