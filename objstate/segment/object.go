package segment

// Object is the deserialized form of a binary value, such as a set or a sketch. It is serialized
// once per snapshot instead of once per update.
type Object interface {
	// Append appends the serialized value to dst.
	Append(dst []byte) []byte
	// Size returns the approximate memory usage in bytes.
	Size() int
}

// Object returns the object in a slot, or nil if the value is held in Strings.
func (c *Column) Object(slot uint32) Object {
	if int(slot) >= len(c.objects) {
		return nil
	}
	return c.objects[slot]
}

// SetObject replaces the value in a slot by an object. The caller may modify the object later, as
// long as it marks the slot dirty.
func (c *Column) SetObject(slot uint32, o Object) {
	if len(c.objects) < len(c.Strings) {
		c.objects = append(c.objects, make([]Object, len(c.Strings)-len(c.objects))...)
	}
	c.objects[slot], c.Strings[slot] = o, ""
}

// HasObjects reports whether any slot may hold an object.
func (c *Column) HasObjects() bool { return len(c.objects) > 0 }

// DropObjects removes all objects.
func (c *Column) DropObjects() {
	clear(c.objects)
	c.objects = c.objects[:0]
}

// Size returns the approximate memory usage of the string or object in a slot, in bytes.
func (c *Column) Size(slot uint32) int {
	if o := c.Object(slot); o != nil {
		return o.Size()
	}
	return len(c.Strings[slot])
}
