package plan

import "regexp"

var twinSuffix = regexp.MustCompile(`\.\d+$`)

// TableOfSource returns the name of the table that a source reads. An edit that reads the table again adds a
// twin source with a name such as orders.2.
func TableOfSource(source string) string { return twinSuffix.ReplaceAllString(source, "") }

// TableName returns the name that a source shares with its twins.
func (n *Node) TableName() string { return TableOfSource(n.Name) }

// IsTwinOf reports whether two sources read the same table with the same connector. A source is its own twin.
func (n *Node) IsTwinOf(other *Node) bool {
	if n.Source == nil || other.Source == nil || n.Source.Identity != other.Source.Identity {
		return false
	}
	return n.Name == other.Name || (!n.IsMirrored() && !other.IsMirrored() && n.TableName() == other.TableName())
}
