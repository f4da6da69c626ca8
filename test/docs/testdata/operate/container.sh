deployments() {
	helm template shop "$@" ../sabot/deploy/helm/sabot | grep -c '^kind: Deployment'
}

chart() {
	take >shop.yaml
	echo "CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM 's3://orders/';" >job.sql
	expect deployments -f shop.yaml --set-file jobFile=job.sql <<-'END'
		1
	END
}
