-- Undoes up.sql: each table that Sabot keeps becomes a materialized view again, with current rows.
--
-- Remove the job with sabot rm first, and run this as the role that ran up.sql. If your migration tool
-- begins a transaction itself, remove BEGIN and COMMIT.
BEGIN;
SET LOCAL client_encoding = 'UTF8';

DO $$ BEGIN
  IF EXISTS (SELECT FROM pg_catalog.pg_replication_slots
      WHERE database = current_database() AND starts_with(slot_name, {{literal .SlotPrefix}})) THEN
    RAISE object_in_use USING message = 'the job {{.Job}} still has a replication slot, which would fill the disk',
      hint = 'Remove the job with sabot rm. If its bucket is gone, drop the slot with pg_drop_replication_slot.';
  END IF;
END $$;

DO {{dollarQuoted (printf "BEGIN IF NOT sabot.is_without_job() THEN\n%sEND IF; END" .Revocations)}};

-- The tables remain readable while this computes the views.
CALL sabot.restore_views(job => {{literal .User}}, readable => ARRAY[
  {{- range $i, $v := .Readable}}{{if $i}}, {{end}}{{literal $v.Name}}{{end}}]::text[]);

-- This fails if the application has put anything of its own into these schemas, or still uses them.
-- Only temporary objects do not count.
CALL sabot.check_cascade(
  relations => '{sabot.views, sabot.sabot_outputs, sabot.replacements, sabot.access, sabot.requests}',
  routines => '{sabot.refresh, sabot.fill, sabot.compute, sabot.run, sabot.revoke_defaults, sabot.copy_view,
    sabot.copy_readers, sabot.copy_grants, sabot.copy_properties, sabot.check_replacements, sabot.check_cascade,
    sabot.lock, sabot.exchange, sabot.swap, sabot.restore_views, sabot.record_access, sabot.revoke_access,
    sabot.poll, sabot.is_without_job, sabot.tables, sabot.with_inputs, sabot.obstacle, sabot.temporary_objects,
    sabot.text_of, sabot.options_of, sabot.indexes_of, sabot.grants_of, sabot.create_like, sabot.access_of}',
  types => '{sabot.readable_table}',
  schemas => ARRAY['sabot'{{range .Schemas}}, {{definitions . | literal}}{{end}}]);
SET LOCAL client_min_messages = warning;
DROP SCHEMA IF EXISTS sabot{{range .Schemas}}, {{definitions . | identifier}}{{end}} CASCADE;
COMMIT;
