package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Functions implements binder.FunctionCatalog.
func (s *snapshot) Functions(name string) []*binder.Function {
	return s.scope.functions.Named(name)
}

// UseFunction implements binder.FunctionCatalog.
func (s *snapshot) UseFunction(f *binder.Function) error {
	if !s.grants.Covers("public") {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: the function %q is in the schema public",
			f.Name.Name)
	}
	maps.Copy(s.files, s.db.originOf(f).files)
	s.calls = append(s.calls, f.Signature())
	if f.External != nil && !f.Immutable {
		s.watch(always)
	}
	return nil
}

func (x *execution) createFunction(ctx context.Context, c *parser.CreateFunction) error {
	if c.Language == parser.LanguageJava {
		return problem(sqlstate.Unsupported, "a Java class cannot run here: write the function in SQL or Python")
	}
	if err := x.access.define(x.Source, c); err != nil {
		return err
	}
	if err := x.checkFunctionName(c.Name.Name); err != nil {
		return err
	}
	old, err := x.scope.functions.Replaced(c)
	if err != nil {
		return x.at(&c.Name, err)
	}
	if err := x.checkReplaceable(old, c); err != nil {
		return err
	}
	f, err := x.scope.functions.New(x.File, x.Source, c)
	if err != nil {
		return err
	}
	origin := functionOrigin{scope: x.scope, files: x.files}
	if f.External != nil {
		origin.hold = f.External.Hold()
	}
	// The check needs the new function in the catalog, in order to find a cycle through it.
	x.db.functionOrigins.Store(f, origin)
	x.scope.functions.Swap(old, f)
	kept, discarded := old, f
	defer func() { // a limit of the statement ends the check with a panic
		x.db.dropFunction(discarded)
		x.scope.functions.Swap(kept, kept)
	}()
	if f.External == nil {
		err = x.snapshot(ctx).binder().CheckFunction(f)
	} else if err = f.External.Check(ctx); err != nil {
		err = x.errorAt(&c.Name, sqlstate.InvalidFunction, "%v", err)
	}
	if err == nil {
		kept, discarded = f, old
	}
	return err
}

// checkFunctionName keeps a client from changing what the statements of others call.
func (x *execution) checkFunctionName(name string) error {
	isDeclared := func(f *binder.Function) bool { return x.db.originOf(f).scope != x.scope }
	if slices.ContainsFunc(x.scope.functions.Named(name), isDeclared) {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: the server has declared the function %q", name)
	}
	return nil
}

func (x *execution) checkReplaceable(old *binder.Function, c *parser.CreateFunction) error {
	if old == nil {
		return nil
	}
	if resultOf(old.CreateFunction) != resultOf(c) {
		return x.errorAt(&c.Name, sqlstate.InvalidFunction, "the result of %s cannot change: drop the %s first",
			old.Signature(), old.Kind())
	}
	for _, r := range x.db.callersOf(old) {
		if r.materialized != nil {
			return problem(sqlstate.DependentObjects, "the materialized view %q has results of %s: drop it first",
				r.name, old.Signature())
		}
	}
	return nil
}

// resultOf returns a string that is equal for two functions of the same name only if they return the same.
func resultOf(c *parser.CreateFunction) string {
	columns := &parser.CreateFunction{Parameters: c.Columns}
	if c.Returns != nil {
		columns.Parameters = []parser.FunctionParameter{{Type: c.Returns}}
	}
	return fmt.Sprint(c.ReturnsSet, (&binder.Function{CreateFunction: columns}).Signature())
}

func (db *DB) callersOf(f *binder.Function) []*relation {
	owner := db.originOf(f).scope
	return slices.DeleteFunc(slices.Clone(db.relations), func(r *relation) bool {
		// Two clients may each have a function with this signature.
		seesIt := owner == &db.shared || owner == r.scope
		return !seesIt || !slices.Contains(r.calls, f.Signature())
	})
}

func (x *execution) dropFunctions(d *parser.DropFunction) error {
	var dropped []*binder.Function
	var views []*relation
	for _, c := range d.Functions {
		found := x.scope.functions.Find(c)
		switch {
		case len(found) == 0 && d.IfExists:
			continue
		case len(found) == 0:
			return x.errorAt(&c.Name, sqlstate.UndefinedFunction, "there is no such %s %q", d.Kind, c.Name.Name)
		case len(found) > 1:
			return x.errorAt(&c.Name, sqlstate.AmbiguousFunction, "there are several functions %q: list the types "+
				"of the parameters, as in %s", c.Name.Name, found[0].Signature())
		case found[0].Kind() != d.Kind:
			return x.errorAt(&c.Name, sqlstate.WrongObjectType, "use DROP %s", strings.ToUpper(found[0].Kind()))
		}
		if err := x.checkFunctionName(c.Name.Name); err != nil {
			return err
		}
		dropped, views = append(dropped, found[0]), append(views, x.db.callersOf(found[0])...)
		if len(views) > 0 && !d.Cascade {
			return problem(sqlstate.DependentObjects, "the %s %q calls %s: drop it first, or use DROP with CASCADE",
				views[0].kind(), views[0].name, found[0].Signature())
		}
	}
	if err := x.remove(views, true); err != nil {
		return err
	}
	for _, f := range dropped {
		x.db.dropFunction(f)
	}
	return nil
}
