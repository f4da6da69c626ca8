package objstate

import "github.com/apache/arrow-go/v18/arrow"

// Object is a value of a binary column in the form in which its operator works with it, such as a set or
// a sketch. It is encoded only when a snapshot writes it, so a value that changes with each row costs no
// more than one that changes once.
type Object interface {
	// Append appends the encoded value.
	Append(dst []byte) []byte
	// Size returns the approximate memory that the value takes, in bytes.
	Size() int
}

// Object returns the object in a slot, or nil if the slot holds text.
func (c *Column) Object(slot uint32) Object {
	if int(slot) >= len(c.objects) {
		return nil
	}
	return c.objects[slot]
}

// SetObject replaces the value of a slot by an object. The operator may change it later, and must then
// touch the slot.
func (c *Column) SetObject(slot uint32, o Object) {
	if len(c.objects) < len(c.Strings) {
		c.objects = append(c.objects, make([]Object, len(c.Strings)-len(c.objects))...)
	}
	c.objects[slot], c.Strings[slot] = o, ""
}

// dropObject removes the object of a slot, if it has one.
func (c *Column) dropObject(slot uint32) {
	if int(slot) < len(c.objects) {
		c.objects[slot] = nil
	}
}

// DropObjects removes all objects.
func (c *Column) DropObjects() {
	clear(c.objects)
	c.objects = c.objects[:0]
}

// text returns the value of a slot as segments hold it.
func (c *Column) text(slot uint32) string {
	if o := c.Object(slot); o != nil {
		return string(o.Append(nil))
	}
	return c.Strings[slot]
}

// size returns the approximate memory of the text or object in a slot.
func (c *Column) size(slot int) int {
	if o := c.Object(uint32(slot)); o != nil {
		return o.Size()
	}
	return len(c.Strings[slot])
}

// OneSlot returns a column with a single slot, which holds a zero value. It is for results that are
// computed apart from a table.
func OneSlot(f arrow.Field) Column {
	c := Column{Field: f}
	c.extend(1, 1)
	return c
}

// ReserveCopies is called before the objects in some slots are copied n times. If they are large and
// the process has no memory for that, it panics with a *StorageError.
func (s *Store) ReserveCopies(c *Column, slots []uint32, n int64) {
	if len(c.objects) == 0 || s.o.Reserve == nil {
		return
	}
	large := int64(0)
	for _, slot := range slots {
		if size := c.size(int(slot)); size > 1<<20 {
			large += int64(size)
		}
	}
	if err := s.reserve(n * large); err != nil {
		panic(&StorageError{s.parts[0].Name, err})
	}
}
