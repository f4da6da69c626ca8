package parser

import "reflect"

// Walk calls visit for each node of a statement that is held by a pointer, parents first, and stops at the
// first error. It does not recurse, because a chain of operators may be as long as the text.
func Walk(s Statement, visit func(node Statement, depth int) error) error {
	type pending struct {
		reflect.Value
		depth int
	}
	stack := append(make([]pending, 0, 64), pending{reflect.ValueOf(s), 0}) // most statements need no more
	for len(stack) > 0 {
		v := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		switch v.Kind() {
		case reflect.Interface:
			stack = append(stack, pending{v.Elem(), v.depth})
		case reflect.Pointer:
			if v.IsNil() || v.Type() == reflect.TypeFor[*UserType]() { // a definition is not part of the statement
				continue
			}
			if node, ok := v.Interface().(Statement); ok {
				if err := visit(node, v.depth); err != nil {
					return err
				}
			}
			stack = append(stack, pending{v.Elem(), v.depth + 1})
		case reflect.Slice:
			for i := v.Len() - 1; i >= 0; i-- {
				stack = append(stack, pending{v.Index(i), v.depth})
			}
		case reflect.Struct:
			for i := v.NumField() - 1; i >= 0; i-- {
				stack = append(stack, pending{v.Field(i), v.depth})
			}
		}
	}
	return nil
}

// NodesOf returns the nodes of a statement that have the type T, parents first.
func NodesOf[T Statement](s Statement) (nodes []T) {
	_ = Walk(s, func(node Statement, _ int) error { // the visitor never fails
		if n, ok := node.(T); ok {
			nodes = append(nodes, n)
		}
		return nil
	})
	return nodes
}

// Height returns the number of nodes on the longest path from a statement to a leaf.
func Height(s Statement) (height int) {
	_ = Walk(s, func(_ Statement, depth int) error { // the visitor never fails
		height = max(height, depth+1)
		return nil
	})
	return height
}
