-- Turns materialized views into tables that the Sabot job {{.Job}} keeps current. down.sql undoes it.
--
-- Run it as {{.Runner}}, with CREATE on the database, once the application no longer refreshes the views.
-- If your migration tool begins a transaction itself, remove BEGIN and COMMIT. The part for your
-- database is at the end.
BEGIN;
SET LOCAL client_encoding = 'UTF8';

{{template "schema.sql"}}
{{template "migration.sql"}}
----------------------------------------------------------------------------------------------------

CALL sabot.record_access({{literal .User}}, {{literal .Publication}}, is_earlier => true);
{{with .Grants}}
-- What the job's user needs in order to follow the tables that the views read.
DO {{dollarQuoted (printf "BEGIN IF NOT sabot.is_without_job() THEN\n%sEND IF; END" .)}};
CALL sabot.record_access({{literal $.User}}, {{literal $.Publication}}, is_earlier => false);
{{end}}
{{- range .Staying}}
-- {{oneLine .Name}} stays a materialized view: {{oneLine .Problem}}
{{- end}}

-- These statements copy the rows and build the indexes. The views remain readable meanwhile.
{{- range .Kept}}
CALL sabot.copy_view({{literal .Name}}, job => {{literal $.User}}, digest => '{{.Digest}}');
{{- range .KeyIndexes}}
{{.}}; -- the job finds rows with it
{{- end}}
{{- end}}
CALL sabot.copy_readers();

-- A REPEATABLE READ or SERIALIZABLE transaction cannot see rows that were committed after it began.
-- If the application reads these views in such transactions, commit here, wait until all open
-- transactions have ended, and then run the rest.

CALL sabot.swap();
COMMIT;
