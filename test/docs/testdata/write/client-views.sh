first_view() {
	follow 2
	start "$(take)"
	await sabot sql -c 'create schema if not exists shop' 2>/dev/null
	follow
}
