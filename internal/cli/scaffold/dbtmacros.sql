{#
  Written by sabot init --dbt, for the adapter dbt-postgres.

  If the target is a Sabot job, each model is replaced in place, and the job keeps it up to date. dbt's own
  materializations create a second relation and rename it, which would build every model again at each run.
  Any other target gets dbt's own.
#}

{% materialization view, adapter='postgres' %}
  {{ return(sabot_model('view') if is_sabot() else dbt.materialization_view_default()) }}
{% endmaterialization %}

{% materialization table, adapter='postgres' %}
  {{ return(sabot_model() if is_sabot() else dbt.materialization_table_default()) }}
{% endmaterialization %}

{% materialization incremental, adapter='postgres' %}
  {{ return(sabot_model() if is_sabot() else dbt.materialization_incremental_default()) }}
{% endmaterialization %}

{% materialization materialized_view, adapter='postgres' %}
  {{ return(sabot_model() if is_sabot() else dbt.materialization_materialized_view_default()) }}
{% endmaterialization %}

{% materialization seed, adapter='postgres' %}
  {{ return(sabot_seed() if is_sabot() else dbt.materialization_seed_default()) }}
{% endmaterialization %}

{% materialization snapshot, adapter='postgres' %}
  {% if is_sabot() %}
    {{ exceptions.raise_compiler_error("A Sabot job has no tables of its own. Run the snapshot " ~ this.identifier
      ~ " against the database, and add --exclude resource_type:snapshot here.") }}
  {% endif %}
  {{ return(dbt.materialization_snapshot_default()) }}
{% endmaterialization %}

{% macro is_sabot() %}
  {{ return(execute and target.type == 'postgres' and 'Sabot' in run_query('select version()')[0][0]) }}
{% endmacro %}

{# The mirrored database may have a table of the model's name, from another target. #}
{% macro is_incremental() %}
  {{ return(dbt.is_incremental() and not is_sabot()) }}
{% endmacro %}

{# A hook may take a seed or a model for a table. The temporary table of a unit test has no schema. #}
{% macro postgres__drop_table(relation) %}
  {{ return(drop_materialized_view(relation) if relation.schema and is_sabot() else dbt.postgres__drop_table(relation)) }}
{% endmacro %}

{% macro sabot_model(type='materialized_view') %}
  {% if not config.get('contract').enforced %}
    {{ return(sabot_build(type, sql)) }}
  {% endif %}
  {% do get_assert_columns_equivalent(sql) %}
  {% if config.get('materialized') not in ('table', 'incremental') %}
    {{ return(sabot_build(type, sql)) }}
  {% endif %}

  {# A table would have the order, the types and the constraints of the contract. A cast would cut long strings. #}
  {% set values, constraints = [], model.constraints | list %}
  {% for column in model.columns.values() %}
    {% set name = adapter.quote(column.name) if column.quote else column.name %}
    {% do values.append(name if 'char' in column.data_type | lower else name ~ '::' ~ column.data_type) %}
    {% if sabot_max_length(column.data_type) %}
      {% do constraints.append({'type': 'check', 'columns': [name],
        'expression': 'length(rtrim(' ~ name ~ ')) <= ' ~ sabot_max_length(column.data_type)}) %}
    {% endif %}
    {% for constraint in column.constraints %}
      {% do constraints.append(dict(constraint, columns=[name])) %}
    {% endfor %}
  {% endfor %}
  {{ return(sabot_build(type, 'select ' ~ values | join(', ') ~ ' from (\n' ~ sql ~ '\n) model', constraints)) }}
{% endmacro %}

{# Returns n for a type such as varchar(n), and otherwise 0. #}
{% macro sabot_max_length(type) %}
  {% set match = modules.re.search('char.*[(] *([0-9]+) *[)] *$', type | lower) %}
  {{ return(match.group(1) | int if match else 0) }}
{% endmacro %}

{# A seed is a view over VALUES, unless the job can follow a table of that name in its database. #}
{% macro sabot_seed() %}
  {% set file = load_agate_table() %}
  {% do store_result('agate_table', response='OK', agate_table=file) %}
  {% set names, casts, rows = [], [], [] %}
  {% for column in file.column_names %}
    {% do names.append(adapter.quote_seed_column(column, config.get('quote_columns'))) %}
    {% set type = config.get('column_types', {}).get(column) or adapter.convert_type(file, loop.index0) %}
    {% do casts.append(names[-1] ~ '::' ~ type) %}
    {# The cast would cut a value that an insert refuses. #}
    {% set limit = sabot_max_length(type) %}
    {% for value in file.columns[loop.index0] if limit and value and (value | string).rstrip(' ') | length > limit %}
      {{ exceptions.raise_compiler_error('Column ' ~ column ~ ' has a value too long for type ' ~ type ~ ': ' ~ value) }}
    {% endfor %}
  {% endfor %}
  {% for row in file.rows or [[none] * names | length] %}
    {% set values = [] %}
    {% for value in row %}
      {% set text = value | int if value is number and value is not boolean and value == value | int else value %}
      {% do values.append('null' if value is none else "'" ~ text | replace("'", "''") ~ "'") %}
    {% endfor %}
    {% do rows.append('(' ~ values | join(',') ~ ')') %}
  {% endfor %}
  {% set query = 'select ' ~ casts | join(', ') ~ ' from (values\n' ~ rows | join(',\n') ~ '\n) seed ('
    ~ names | join(', ') ~ ')' ~ ('' if file.rows else ' where false') %}
  {% set fits = query.encode() | length < 255 * 1024 %}

  {% set existing = load_cached_relation(this) %}
  {% if existing and existing.is_table and run_query("select 1 from pg_class where relreplident <> 'n' and oid = "
      ~ sabot_literal(this.include(database=false)) ~ '::regclass') %}
    {# The mirror may exclude some columns. #}
    {% set visible, compared = [], ['1'] %}
    {% for row in run_query("select attname from pg_attribute where has_column_privilege(attrelid, attnum, 'select') "
        ~ 'and attrelid = ' ~ sabot_literal(this.include(database=false)) ~ '::regclass') %}
      {% do visible.append(adapter.quote(row[0])) %}
    {% endfor %}
    {% for name in names if name in visible or adapter.quote(name | lower) in visible %}
      {% do compared.append(name ~ '::text') %}
    {% endfor %}
    {% set texts = 'select ' ~ compared | join(', ') ~ ' from ' %}
    {% if fits and run_query('with a as (' ~ texts ~ this ~ '), b as (' ~ texts ~ '(' ~ query ~ ') s) '
        ~ '(table a except all table b) union all (table b except all table a) limit 1') %}
      {% do exceptions.warn("Models read the database's table " ~ this ~ ', whose rows differ from the seed. '
        ~ 'To reset them, run dbt seed against the database.') %}
    {% endif %}
    {% call noop_statement('main', 'TABLE OF THE DATABASE') %}-- {{ this }} is mirrored{% endcall %}
    {{ return({'relations': [existing]}) }}
  {% elif not fits %}
    {{ exceptions.raise_compiler_error('The seed ' ~ this.identifier ~ ' exceeds the 256 KiB of a statement. Run dbt '
      ~ 'seed against the database, and give its table a primary key or the replica identity full.') }}
  {% endif %}
  {{ return(sabot_build('materialized_view', query)) }}
{% endmacro %}

{% macro sabot_literal(text) %}{{ return("'" ~ text | replace("'", "''") ~ "'") }}{% endmacro %}

{% macro sabot_build(type, query, constraints=[]) %}
  {# Options of a materialized view, as in config(meta={'sabot': {'history': '1h'}}). #}
  {% set options = (config.get('meta') or {}).get('sabot', {}) %}
  {% set relation = this.incorporate(type='materialized_view' if options else type) %}
  {% set existing = load_cached_relation(this) %}
  {% set was_stored = existing and existing.is_materialized_view and not relation.is_view %}
  {% set indexes = (config.get('indexes') or []) | list %}
  {% for constraint in constraints if constraint.type in ('primary_key', 'unique') %}
    {% do indexes.append({'columns': constraint.columns, 'unique': true}) %}
  {% endfor %}
  {% set statements = [] if relation.is_view else sabot_index_statements(indexes, was_stored) %}

  {{ run_hooks(pre_hooks, inside_transaction=False) }}
  {{ run_hooks(pre_hooks, inside_transaction=True) }}
  {# dbt's own persist_docs needs the finished view, and so would cost a second edit. #}
  {% set has_docs = config.persist_column_docs() and model.columns %}
  {% set has_late_docs = has_docs and not sabot_can_query(model) %}
  {% if has_docs and not has_late_docs %}
    {% for name in get_columns_in_query(query) if name in model.columns %}
      {% do statements.append('comment on column ' ~ this ~ '.' ~ adapter.quote(name) ~ ' is '
        ~ sabot_literal(model.columns[name].description)) %}
    {% endfor %}
  {% endif %}

  {# A second view reads the model during its build. If that one fails, the job undoes the transaction. #}
  {% set checks = sabot_checks(constraints) %}
  {% set guard = make_intermediate_relation(relation, '__dbt_contract') %}
  {% set is_guarded = checks and not (was_stored and sabot_has_query(query)) %}
  {% if load_cached_relation(guard) %}{% do statements.append('drop materialized view ' ~ guard) %}{% endif %}
  {% if is_guarded %}{% do statements.append(sabot_guard(guard, checks)) %}{% endif %}

  {# The job applies the transaction as one edit, and COMMIT returns when the view is built. #}
  {% call statement('main') -%}
    begin;
    {{ config.get('sql_header') or '' }}
    set local max_staleness = 0; {# fails the model if the job does not answer #}
    {% if should_full_refresh() %}set local allow_state_loss = on;{% endif %}
    create or replace {{ 'view' if relation.is_view else 'materialized view' }} {{ relation }}
    {%- if options %} with (
      {%- for name, value in options.items() %}{{ name }} = '{{ value }}'{{ ', ' if not loop.last }}{% endfor -%}
    ){% endif %} as
{{ query }}
  {% endcall %}
  {% do persist_docs(relation, model, for_columns=false) %}
  {% if statements %}{% call statement('details') %}{{ statements | join(';\n') }}{% endcall %}{% endif %}
  {{ adapter.commit() }}

  {% if is_guarded %}{% do run_query('drop materialized view ' ~ guard) %}{% endif %}
  {# An unchanged model has no build, and the records of a stream do not fail one. #}
  {% for constraint, condition in checks %}{% do sabot_refuse_rows(constraint, condition) %}{% endfor %}
  {% if was_stored %}{% do sabot_check_unchanged(indexes) %}{% endif %}
  {# Hooks and persist_docs may query the view, which exists only now. #}
  {% if post_hooks or has_late_docs %}
    {% call statement('after') %}begin{% endcall %}
    {{ run_hooks(post_hooks, inside_transaction=True) }}
    {% do persist_docs(relation, model, for_relation=false, for_columns=has_late_docs) %}
    {{ adapter.commit() }}
  {% endif %}
  {{ run_hooks(post_hooks, inside_transaction=False) }}
  {{ return({'relations': [relation]}) }}
{% endmacro %}

{# Only materialized views can read the tables of the job's script, which the catalog does not list. #}
{% macro sabot_can_query(node) %}
  {% for id in node.depends_on.nodes or [] %}
    {% set source, input = graph.sources.get(id), graph.nodes.get(id) %}
    {% if source and not adapter.get_relation(source.database, source.schema, source.identifier)
        or input and input.config.materialized in ('view', 'ephemeral') and not sabot_can_query(input) %}
      {{ return(false) }}
    {% endif %}
  {% endfor %}
  {{ return(true) }}
{% endmacro %}

{#
  An index is named after its columns, so it survives a run. Those that the model no longer lists are dropped. If a
  hook creates indexes, it expects a new table, so all others are dropped too.
#}
{% macro sabot_index_statements(indexes, was_stored) %}
  {% set statements, names = [], [] %}
  {% for index in indexes %}
    {% set suffix = '_key_dbt' if index.unique else '_dbt' %}
    {% do names.append((this.identifier ~ '_' ~ index.columns | join('_') ~ suffix) | replace('"', '')) %}
    {% do statements.append('create ' ~ ('unique ' if index.unique else '') ~ 'index if not exists '
      ~ adapter.quote(names[-1]) ~ ' on ' ~ this ~ ' using ' ~ (index.type or 'btree')
      ~ ' (' ~ index.columns | join(', ') ~ ')') %}
  {% endfor %}
  {% if was_stored %}
    {% set has_hook = 'index' in post_hooks | map(attribute='sql') | join | lower %}
    {% set existing = run_query('select relname from pg_index join pg_class on oid = indexrelid where not '
      ~ 'indisprimary and indrelid = ' ~ sabot_literal(this.include(database=false)) ~ '::regclass') %}
    {% for row in existing if row[0] not in names and (has_hook or row[0].endswith('_dbt')) %}
      {% do statements.append('drop index ' ~ adapter.quote(this.schema) ~ '.' ~ adapter.quote(row[0])) %}
    {% endfor %}
  {% endif %}
  {{ return(statements) }}
{% endmacro %}

{# Returns the name of each constraint, and the condition for the rows that violate it. #}
{% macro sabot_checks(constraints) %}
  {% set checks = [] %}
  {% for c in constraints %}
    {% set columns = '(' ~ c.columns | join(', ') ~ ')' %}
    {% if c.type in ('not_null', 'primary_key') %}
      {% do checks.append(['the not-null constraint on ' ~ columns, 'not ' ~ columns ~ ' is not null']) %}
    {% elif c.type == 'check' and c.expression %}
      {% do checks.append(['the check constraint ' ~ c.expression, 'not (' ~ c.expression ~ ')']) %}
    {% elif c.type == 'foreign_key' and (c.to or '(' in (c.expression or '')) %}
      {% set parent = [c.to, c.to_columns | join(', ')] if c.to else c.expression.split(')')[0].split('(') %}
      {% do checks.append(['the foreign key ' ~ columns, columns ~ ' is not null and (' ~ columns ~ ' in (select '
        ~ parent[1] ~ ' from ' ~ parent[0] ~ ')) is not true']) %}
    {% elif c.type != 'unique' %}
      {% do exceptions.warn('Sabot does not check the ' ~ c.type ~ ' constraint of ' ~ this ~ ': add a data test.') %}
    {% endif %}
  {% endfor %}
  {{ return(checks) }}
{% endmacro %}

{% macro sabot_guard(guard, checks) %}
  create materialized view {{ guard }} as select 1 as n from {{ this }} where
  {%- for constraint, condition in checks %} {{ 'or' if not loop.first }}
    not assert(({{ condition }}) is not true, {{ sabot_literal('a row of ' ~ this ~ ' violates ' ~ constraint) }})
  {%- endfor %}
{% endmacro %}

{% macro sabot_has_query(query) %}
  {% set stored = run_query('select pg_get_viewdef(' ~ sabot_literal(this.include(database=false)) ~ '::regclass)') %}
  {{ return(stored[0][0].strip(' ;') == query) }}
{% endmacro %}

{# The job does not build an unchanged model again, and dbt does not print the warnings that its readers get. #}
{% macro sabot_check_unchanged(indexes) %}
  {% for index in indexes if index.unique %}
    {% set columns = index.columns | join(', ') %}
    {% do sabot_refuse_rows('the unique index on (' ~ columns ~ ')',
      '(' ~ columns ~ ') is not null group by ' ~ columns ~ ' having count(*) > 1') %}
  {% endfor %}
  {% for row in run_query('select failing_rows from sabot_views where failing_rows > 0 and '
      ~ sabot_literal(this.schema ~ '.' ~ this.identifier) ~ " in (name, job || '.' || name, 'public.' || name)") %}
    {% do exceptions.warn(this ~ ' omits ' ~ row[0] ~ ' of its input rows. Query it in psql for the reason.') %}
  {% endfor %}
{% endmacro %}

{% macro sabot_refuse_rows(constraint, condition) %}
  {% if run_query('select 1 from ' ~ this ~ ' where ' ~ condition ~ ' limit 1') %}
    {{ exceptions.raise_database_error('a row of ' ~ this ~ ' violates ' ~ constraint) }}
  {% endif %}
{% endmacro %}
