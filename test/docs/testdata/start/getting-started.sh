# TestTutorialInLocalStack checks that the function publishes the same rows as the first section. So
# this script copies the local output, where the page downloads that of the function.
with_duckdb() {
	follow $((STEP_COUNT - 3))
	take
	cp -R out results
	follow
}
