tail_log() {
	follow
	printf 'ERROR one\nINFO two\nERROR unfin' >app.log
	run logs.sql
	printf 'ished\nERROR three\n' >>app.log
	run logs.sql
	expect query 'table logs.errors' <<-'END'
		count
		3
	END
}
