package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
)

// Preparation is the SQL with which an administrator prepares a database for a mirror whose user
// cannot publish the tables.
type Preparation struct {
	// Publication is the value for Database.Publication. Unlike the default, it is the same for each
	// copy of the job, so the SQL also serves a copy that is deployed later.
	Publication string
	// Create creates the publication. It is empty if the publication exists.
	Create string
	// Tables has the statements that grant and publish each table, which must follow Create. It omits
	// the tables that need none, and those that the mirror would set aside anyway.
	Tables map[connectors.TableName][]string
	// AfterRepair has the statement that publishes a table once the SQL in its problem has run.
	AfterRepair map[connectors.TableName]string
}

// Preparation returns what an administrator must do before a new job can mirror the database, or nil
// if the job can publish all tables itself. It changes nothing.
func (d Database) Preparation(ctx context.Context, job string) (*Preparation, error) {
	d.Publication = slotName("sabot_" + job)
	common := d.source(connectors.MirroredTable{})
	db, err := common.database().connect(ctx)
	if err != nil {
		return nil, err
	}
	defer release(db)
	names, err := listTables(ctx, db)
	if err != nil {
		return nil, err
	}
	var sources []Source
	for _, name := range names {
		sources = append(sources, d.source(connectors.MirroredTable{Name: name, OnDemand: true}))
	}
	catalogs, err := readCatalogs(ctx, db, sources, nil)
	if err != nil {
		return nil, err
	}
	needsAdministrator := func(c *catalog) bool { return c != nil && (!c.MayPublish || c.Standby) }
	if !slices.ContainsFunc(catalogs, needsAdministrator) {
		return nil, nil
	}

	p := &Preparation{Publication: d.Publication, Tables: map[connectors.TableName][]string{},
		AfterRepair: map[connectors.TableName]string{}}
	for i, c := range catalogs {
		if c == nil { // it was dropped after it was listed
			continue
		}
		if c.Publication.Version == "" {
			p.Create = common.createPublication(c.Server)
		}
		p.add(sources[i], *c, db.Config().User)
	}
	return p, nil
}

// add records the statements for one table.
func (p *Preparation) add(s Source, c catalog, user string) {
	var statements []string
	if !c.Readable {
		statements, c.Readable = grantSelect(c.table, user), true
	}
	if c.Published == nil {
		statements = append(statements, s.addToPublication(c.table))
	}
	switch f := s.obstacles(&c, user); {
	case len(f.problems) == 0 && len(statements) > 0:
		p.Tables[s.mirror.Name] = statements
	case len(f.sql) == len(f.problems) && c.Published == nil:
		p.AfterRepair[s.mirror.Name] = s.addToPublication(c.table)
	}
}

func grantSelect(t *table, user string) []string {
	return []string{
		fmt.Sprintf("grant usage on schema %s to %s", quoteIfNeeded(t.schema), quoteIfNeeded(user)),
		fmt.Sprintf("grant select on %s to %s", t.display(), quoteIfNeeded(user)),
	}
}
