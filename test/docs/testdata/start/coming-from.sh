agents() {
	take >bank.py
	take 2 >bank.sql
	take >>bank.py
	take >>bank.sql
	follow 2
	take >read.py
	take >want
	expect python -W error::UserWarning read.py <want
}

task() {
	follow 1
	take | sed "s/time_zone =/start = '2026-01-01T00:00:00Z', &/" >tasks.sql
	sabot run tasks.sql --until-idle 2>printed
	expect sed -n 's/^\(The report for\) 2.*/\1/p' printed <<-'END'
		The report for
	END
}
