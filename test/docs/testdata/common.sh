# Functions for the scripts of all pages, in addition to those in
# internal/testutil/doctest/steps.sh.

# until_idle makes the jobs of the page end once they have read all input.
until_idle() { export SABOT_UNTIL_IDLE=true; }

run() { sabot run "$@" --until-idle >&2; }

# query SQL prints a result as CSV. It can read files, and the views of the jobs that have run.
query() {
	mkdir -p .sabot && sabot sql --bucket .sabot --csv -c "$1"
}

# result QUERY runs job.sql from the start, with a view of the query. It prints the view, sorted by
# its first column.
result() {
	rm -rf .sabot &&
		{ cat job.sql && echo "CREATE MATERIALIZED VIEW result AS $1;"; } >viewed.sql &&
		run viewed.sql &&
		query 'select * from viewed.result order by 1'
}

# pg [SQL] executes the statements in its argument, or on its input, in the database $PGURL.
pg() { psql -XAtq -F, -v ON_ERROR_STOP=1 "$PGURL" ${1:+-c "$1"}; }

warehouse() { psql -XAtq -F, "$WAREHOUSE" -c "$1"; }

create_shop() {
	pg <<-'END'
		create table users (id int primary key, name text, password text);
		insert into users values (1, 'ada', 'secret'), (2, 'bob', 'secret');
	END
}

# upload FILE BUCKET/KEY creates the bucket if necessary.
upload() {
	sabot bucket create --bucket "s3://${2%%/*}" >&2
	sabot sql -c "copy (select * from '$1') to 's3://$2'" >&2
}

# listening reports whether the HTTP source of a job accepts connections.
listening() { curl -s -o /dev/null http://127.0.0.1:8080/; }

# serves PSQL JOB reports whether a psql command reaches a server that knows the job.
serves() { $1 -Xq -c "create schema if not exists $2" 2>/dev/null; }

# session PSQL FILE runs the statements of a file, and prints only their rows.
session() { $1 -Xq -v ON_ERROR_STOP=1 -f "$2"; }
