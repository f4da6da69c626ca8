package server

import (
	"fmt"
	"strconv"
	"strings"
)

// offsetsQuery returns the distinct offsets of the server's time zone in minutes, from a sample of each month
// between 1970 and 2037.
const offsetsQuery = `
with digits(d) as (select 0 union select 1 union select 2 union select 3 union select 4 union select 5
	union select 6 union select 7 union select 8 union select 9)
select distinct timestampdiff(minute, t, convert_tz(t, '+00:00', @@global.time_zone))
from (select timestamp '1970-01-15 00:00:00' + interval (100 * a.d + 10 * b.d + c.d) month as t
	from digits a, digits b, digits c) samples
where year(t) < 2038`

// DefaultZone returns the time zone of a new session as PostgreSQL would name it, or "" for UTC.
//
// For the zone of its operating system, the server knows only the current abbreviation, and CST may mean Chicago or
// Shanghai. Unless that zone has a fixed offset, the result is therefore SYSTEM, which Sabot does not know.
func (c *Conn) DefaultZone() (string, error) {
	name, err := c.value("select @@global.time_zone")
	if err != nil {
		return "", fmt.Errorf("read the server's time zone: %w", err)
	}
	switch {
	case name == "UTC":
		return "", nil
	case name != "SYSTEM" && !strings.HasPrefix(name, "+") && !strings.HasPrefix(name, "-"):
		return name, nil
	}
	offsets, err := c.rows(offsetsQuery)
	if err != nil {
		return "", fmt.Errorf("read the offsets of the server's time zone: %w", err)
	}
	if len(offsets) != 1 {
		return name, nil
	}
	minutes, err := strconv.Atoi(offsets[0][0])
	if err != nil || minutes == 0 {
		return "", err
	}
	east, west := "+", "-" // A POSIX name counts the offset westward.
	if minutes < 0 {
		east, west, minutes = west, east, -minutes
	}
	return fmt.Sprintf("<%s%02d:%02d>%s%02[2]d:%02[3]d", east, minutes/60, minutes%60, west), nil
}
