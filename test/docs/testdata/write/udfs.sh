in_sql() {
	expect query "$(take)" <<-'END'
		net,net
		100.00,100.00
	END
	expect query "$(take)" <<-'END'
		id,amount
		2,50
	END
}

in_python() {
	expect query "$(take)" <<-'END'
		domain
		example.com
	END
	expect query "$(take)" <<-'END'
		unnest
		sql
		enough
	END
}

awaited() {
	expect query "$(take)" <<-'END'
		rate
		1.25
	END
}

handler() {
	take >fraud.py
	take >score.sql
	expect sabot sql --csv -f score.sql <<-'END'
		score
		0.25
	END
}

model() {
	echo token-of-the-model >model.token
	printf 'id,body\n1,It has a bug\n2,A question about billing\n' >tickets.csv
	take >tickets.sql
	run tickets.sql
	expect query 'select * from tickets.topics order by 1' <<-'END'
		id,topic
		1,bug
		2,billing
	END
}

aggregate() {
	expect query "$(take)" <<-'END'
		product
		1.32
	END
}
