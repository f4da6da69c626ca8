// Package slt reads and writes files in the format of sqllogictest.
//
// A file is a list of records, which empty lines separate. A record may begin with comments,
// conditions and markers. The next line is its command, and the rest is SQL and the expected
// result:
//
//	include tables/orders.slt
//
//	statement error 23505
//	insert into orders (id) values (1)
//
//	# A mean of integers is numeric.
//	query rowsort
//	select city, avg(units) from orders group by city
//	----
//	city:text | avg:numeric
//	Bonn | 1.5000000000000000
//	NULL | 7.0000000000000000
//	---- after deletes
//	Bonn | 1.5000000000000000
//
//	statement ok
//	delete from orders where city is null
//
//	recheck deletes
//
// # Extensions
//
// In the original format, a query has a letter for the type of each column, as in "query IT".
// Without these letters, its result is a table: a [Heading], and then a [Row] on each line. An
// expected error is given by its SQLSTATE.
//
// The command "recheck NAME" checks the earlier queries again, which is how a file tests
// materialized views. A query whose result has changed by then has a further section, "---- after
// NAME". If it fails by then, that line ends with "error" and the SQLSTATE.
//
// A line that begins with "pending" is a [Marker] of a known difference.
//
// This package runs no SQL. It keeps unknown commands, so that it can read the suites of other
// systems.
package slt
