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

// QualifiedName is like TableName, but for messages: a table of a mirror is named mirror.schema.table, which
// --resnapshot accepts too.
func (n *Node) QualifiedName() string {
	if n.Source != nil && n.Mirror != nil && n.Mirror.Role == MirrorQuery {
		return n.Mirror.Name + "." + n.Mirror.Schema + "." + n.Mirror.Table
	}
	return n.TableName()
}

// QualifiedNameOf is like TableReadBy, but returns the source's Node.QualifiedName.
func (p *Plan) QualifiedNameOf(source string) string {
	if n := p.Node(source); n != nil {
		return n.QualifiedName()
	}
	return source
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
