package statement

// partitionCommand reads an ALTER TABLE that manages partitions, and reports whether it is one. The server
// allows only ALGORITHM and LOCK beside such a command.
func (p *parser) partitionCommand(c *Change) bool {
	for p.acceptAny("algorithm", "lock") {
		p.accept("=")
		p.next()
		p.accept(",")
	}
	switch {
	case p.accept("drop", "partition"):
		p.accept("if", "exists")
		c.Effect, c.Partitions, c.DropsPartitions = max(c.Effect, RemovesRows), p.partitionNames(), true
	case p.accept("truncate", "partition"):
		c.Effect, c.Partitions = max(c.Effect, RemovesRows), p.partitionNames()
	case p.accept("reorganize", "partition"):
		c.Partitions = p.partitionNames()
		// New ranges must cover the old ones, but the server silently drops the rows that no new list has.
		if !p.skipPast("less") {
			c.Effect = Rewrites
		}
	case p.accept("coalesce", "partition"), p.accept("rebuild", "partition"), p.accept("optimize", "partition"),
		p.accept("analyze", "partition"), p.accept("check", "partition"):
		// These move rows at most.
	default:
		return false
	}
	return true
}

func (p *parser) partitionNames() (names []string) {
	for more := true; more; more = p.accept(",") {
		names = append(names, p.next().text)
	}
	return names
}
