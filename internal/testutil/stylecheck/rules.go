package main

import (
	"go/ast"
	"go/token"
	"go/types"
)

type violation struct {
	pos     token.Pos
	message string
}

const (
	unrelatedStatement = "the condition does not test this statement's result; give the statement a line of its own"
	missingParentheses = "put parentheses around an && inside an ||, or name the cases"
)

// check returns the violations in a file.
func check(file *ast.File) (found []violation) {
	checkHeader := func(init ast.Stmt, tested ...ast.Node) {
		if init != nil && !serves(init, tested) {
			found = append(found, violation{init.Pos(), unrelatedStatement})
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			checkHeader(n.Init, n.Cond)
		case *ast.SwitchStmt:
			checkHeader(n.Init, testedBy(n)...)
		case *ast.TypeSwitchStmt:
			checkHeader(n.Init, n.Assign)
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{n.X, n.Y} {
				inner, ok := operand.(*ast.BinaryExpr)
				if ok && n.Op == token.LOR && inner.Op == token.LAND {
					found = append(found, violation{inner.Pos(), missingParentheses})
				}
			}
		}
		return true
	})
	return found
}

// testedBy returns the tag of a switch statement and the expressions of its cases.
func testedBy(s *ast.SwitchStmt) (tested []ast.Node) {
	if s.Tag != nil {
		tested = append(tested, s.Tag)
	}
	for _, clause := range s.Body.List {
		for _, e := range clause.(*ast.CaseClause).List {
			tested = append(tested, e)
		}
	}
	return tested
}

// serves reports whether the statement in a header computes a value that is tested. The results of
// one call belong together, so testing one of them is enough, as in "n, err := f(); err != nil".
// In a parallel assignment, each value must be tested.
func serves(init ast.Stmt, tested []ast.Node) bool {
	switch s := init.(type) {
	case *ast.IncDecStmt:
		return mentions(tested, s.X)
	case *ast.AssignStmt:
		count := 0
		for _, target := range s.Lhs {
			if mentions(tested, target) {
				count++
			}
		}
		return count >= len(s.Rhs)
	}
	return false
}

// mentions reports whether one of the nodes contains an expression that is spelled like target.
func mentions(nodes []ast.Node, target ast.Expr) bool {
	want, found := types.ExprString(target), false
	var visit func(n ast.Node) bool
	visit = func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == want {
			found = true
		}
		// The name of a field is not a use of a variable with that name.
		if selector, ok := n.(*ast.SelectorExpr); ok {
			ast.Inspect(selector.X, visit)
			return false
		}
		return !found
	}
	for _, n := range nodes {
		ast.Inspect(n, visit)
	}
	return found
}
