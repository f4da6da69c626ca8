package plan

import (
	"cmp"
)

// TableName returns the name that a source shares with its twins. For any other node, it returns
// the node's name.
func (n *Node) TableName() string {
	if n.Source == nil {
		return n.Name
	}
	return cmp.Or(n.Source.Table, n.Name)
}

// SetTable sets SourceSpec.Table if n is a source. It copies the spec, which other plans may share.
func (n *Node) SetTable(table string) {
	if n.Source != nil && n.Source.Table != table {
		n.Source = new(*n.Source)
		n.Source.Table = table
	}
}

// TableReadBy returns the table of a source. If the plan has no such source, it returns the name.
func (p *Plan) TableReadBy(source string) string {
	if n := p.Node(source); n != nil {
		return n.TableName()
	}
	return source
}

// IsTwinOf reports whether two sources read the same table with the same connector. A source is its own twin.
func (n *Node) IsTwinOf(other *Node) bool {
	if n.Source == nil || other.Source == nil || n.Source.Identity != other.Source.Identity {
		return false
	}
	return n.Name == other.Name || (!n.IsMirrored() && !other.IsMirrored() && n.TableName() == other.TableName())
}
