tutorial() {
	follow 1
	connect=$(take)
	take | sh -c "$connect -Xq -v ON_ERROR_STOP=1"
	follow 2
	start "$(take)"
	connect=$(take)
	await serves "$connect" shop
	for _ in create read change; do
		take >statements.sql
		take | expect session "$connect" statements.sql
	done
	stop
	follow
}
