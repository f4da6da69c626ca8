# kinds RELEASE FLAG... prints the kinds of workloads that the chart renders.
kinds() {
	helm template "$@" ../sabot/deploy/helm/sabot |
		sed -n 's/^kind: //p' | grep -E 'Deployment|StatefulSet|Scaled' | sort
}

job() {
	take >flights.yaml
	echo "CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM 's3://flights/';" >flights.sql
	expect kinds flights -f flights.yaml --set-file jobFile=flights.sql <<-'END'
		Deployment
		Deployment
		ScaledObject
	END
}

sql_server() {
	take >views.yaml
	expect kinds views -f views.yaml <<-'END'
		Deployment
	END
}

# mounts FLAG... counts the containers that mount /etc/rds.
mounts() {
	helm template flights "$@" ../sabot/deploy/helm/sabot | grep -c 'mountPath: /etc/rds'
}

files() {
	take >files.yaml
	expect mounts -f files.yaml --set image=flights,bucket=s3://jobs <<-'END'
		2
	END
}
