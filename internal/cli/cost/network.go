package cost

// Network says how a deployment reaches AWS's services. S3 has a gateway endpoint, which is free.
type Network string

const (
	// Public gives each task a public address, and leaves a function outside the VPC.
	Public Network = "public"
	// Endpoints is like Public, but the function joins the VPC to reach a private database. It cannot
	// have a public address, so it needs an endpoint for each service that it calls, in one zone.
	Endpoints Network = "endpoints"
	// NAT puts everything into private subnets behind one NAT gateway.
	NAT Network = "nat"
	// Existing uses a NAT gateway or endpoints that are paid for already.
	Existing Network = "existing"
)

// ofTasks returns the cost of the network for a number of tasks or nodes.
func (n Network) ofTasks(tasks float64) []Item {
	switch n {
	case NAT:
		return []Item{{"VPC: a NAT gateway and its address", (natHour + addressHour) * month.Hours()}}
	case Existing:
		return nil
	}
	return []Item{{"VPC: public IPv4 addresses", tasks * addressHour * month.Hours()}}
}

// functionNetwork returns the cost of the network for a function and its SQL servers.
func (j Job) functionNetwork(fansOut bool) []Item {
	items := j.Network.ofTasks(j.Servers.Count)
	if j.Network == Endpoints && j.Secrets > 0 {
		items = append(items, Item{"VPC: an endpoint for Secrets Manager", endpointHour * month.Hours()})
	}
	if j.Network == Endpoints && fansOut {
		items = append(items, Item{"VPC: an endpoint for Lambda", endpointHour * month.Hours()})
	}
	return items
}

// discovery returns the cost of a private DNS zone in which some tasks are registered.
func discovery(tasks float64) Item {
	return Item{"Route 53: service discovery", zoneMonth + tasks*registrationMonth}
}
