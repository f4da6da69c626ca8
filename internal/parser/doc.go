// Package parser parses SQL statements, and single expressions such as these:
//
//	delay > 15 and origin != 'ATL'
//	case when delay > 60 then 'late' else 'on time' end
//	customer.address.country, tags[1], code::int, extract(hour from at)
//
// [ParseScript] and [ParseExpr] return syntax trees with positions, and [Lowering] translates an
// expression to a plan.Expr. [Parse] does both. Neither step needs a schema: the planner resolves
// names, and package kernel checks functions and types.
//
// The parser is recursive descent with precedence climbing (Pratt, "Top Down Operator Precedence").
// Tokens and precedence follow section 4.1 of the PostgreSQL 15 manual. From loosest to tightest:
//
//	or
//	and
//	not
//	is
//	= != < <= > >=
//	between, in, like, ilike, similar to
//	all other operators, such as || ->> ~ &
//	+ -
//	* / %
//	^
//	at time zone
//	unary + -
//	:: [] .
//
// Unlike in Postgres, a keyword is a column name wherever that is unambiguous, because event data
// often has columns such as end, user and order. Backquotes work like double quotes.
package parser
