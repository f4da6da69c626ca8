routes() {
	expect query "select * from ($(take | tr -d ';')) q order by hours desc limit 1" <<-'END'
		route,month,hours
		MCO-MSP,2001-01-01 00:00:00,26.2500000000000000
	END
}
