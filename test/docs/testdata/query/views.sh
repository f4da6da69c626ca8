sales="CREATE TABLE sales (shop text, cents bigint) WITH (connector = 'file', url = 'in/*.csv', watch = '1s');"

# sell NAME ROWS adds a file of sales, and runs the job.
sell() {
	mkdir -p in
	printf "shop,cents\n$2\n" >"in/$1.csv"
	run shop.sql
}

subscription() {
	echo "$sales $(take)" >shop.sql
	sell 1 'north,100\nsouth,50'
	start "$(take) >changes.csv"
	await grep -qs commit changes.csv
	sell 2 north,30
	take >page.csv
	numbered page.csv | eventually numbered changes.csv
}

# numbered replaces the checkpoints of a subscription, which differ from run to run, with their
# ranks. It also sorts the lines, because the inserts of a checkpoint have no order.
numbered() {
	awk -F, -v OFS=, 'NR > 1 { if (!($1 in rank)) rank[$1] = ++n; $1 = rank[$1] } { print }' "$1" | sort
}

earlier_rows() {
	cat >shop.sql <<-END
		$sales
		CREATE MATERIALIZED VIEW totals WITH (history = '24h') AS
		SELECT shop, sum(cents) AS cents FROM sales GROUP BY shop;
	END
	sell 1 north,100
	sabot savepoint create shop before-upgrade
	sell 2 north,20
	between=$(query 'select now()' | tail -n 1)
	sell 3 north,3
	# The history is only seconds old, so both times of the page become the time before the last
	# sale.
	queries=$(take | sed "s/2026-03-01 09:00Z/$between/; s/now()/timestamptz '$between' + interval '1 hour'/")
	expect query "$queries" <<-'END'
		shop,cents
		north,120
		shop,gain
		north,3
		shop,cents
		north,100
	END
}
