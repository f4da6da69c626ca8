{#
  Written by sabot init --dbt, for the adapter dbt-postgres.

  Each model becomes a materialized view that a Sabot job keeps up to date. The database of the profile is the name
  of that job. dbt's own materializations create a second relation and rename it, which would build every model
  again at each run.
#}

{% materialization view, adapter='postgres' %}{{ return(sabot_materialize()) }}{% endmaterialization %}
{% materialization table, adapter='postgres' %}{{ return(sabot_materialize()) }}{% endmaterialization %}
{% materialization incremental, adapter='postgres' %}{{ return(sabot_materialize()) }}{% endmaterialization %}
{% materialization materialized_view, adapter='postgres' %}{{ return(sabot_materialize()) }}{% endmaterialization %}

{% materialization seed, adapter='postgres' %}
  {{ exceptions.raise_compiler_error("A Sabot job has no tables of its own. Load the seed " ~ this.identifier
    ~ " into the database that the job mirrors, or write it as a model that selects from VALUES.") }}
{% endmaterialization %}

{% materialization snapshot, adapter='postgres' %}
  {{ exceptions.raise_compiler_error("A Sabot job has no tables of its own. In place of the snapshot "
    ~ this.identifier ~ ", declare its table with a history in the job's script.") }}
{% endmaterialization %}

{% macro sabot_materialize() %}
  {% set relation = this.incorporate(type='materialized_view') %}
  {% if config.get('contract').enforced %}
    {% do get_assert_columns_equivalent(sql) %}
  {% endif %}
  {{ run_hooks(pre_hooks, inside_transaction=False) }}
  {{ run_hooks(pre_hooks, inside_transaction=True) }}

  {# Options of the view, as in config(meta={'sabot': {'history': '1h'}}). #}
  {% set options = (config.get('meta') or {}).get('sabot', {}) %}
  {% set indexes = sabot_index_statements(relation) %}
  {% call statement('main') -%}
    {{ config.get('sql_header') or '' }}
    set local max_staleness = 0; {# fails the model if the job does not answer #}
    {% if should_full_refresh() %}set local allow_state_loss = on;{% endif %}
    create or replace materialized view {{ relation }}
    {%- if options %} with (
      {%- for name, value in options.items() %}{{ name }} = '{{ value }}'{{ ', ' if not loop.last }}{% endfor -%}
    ){% endif %} as
{{ sql }}
  {% endcall %}
  {% for index in indexes %}
    {% call statement('index') %}{{ index }}{% endcall %}
  {% endfor %}

  {# The job applies all statements of the transaction as one edit, and COMMIT returns when the view is built. #}
  {{ run_hooks(post_hooks, inside_transaction=True) }}
  {{ adapter.commit() }}

  {# dbt asks for the columns of the view, which must exist by now. #}
  {% if config.persist_relation_docs() or config.persist_column_docs() %}
    {% call statement('docs') %}select 1{% endcall %} {# begins a transaction, even if there is no description #}
    {% do persist_docs(relation, model) %}
    {{ adapter.commit() }}
  {% endif %}
  {{ run_hooks(post_hooks, inside_transaction=False) }}
  {{ return({'relations': [relation]}) }}
{% endmacro %}

{# An index is named after its columns, so it survives a run. Those that the model no longer lists are dropped. #}
{% macro sabot_index_statements(relation) %}
  {% set statements, names = [], [] %}
  {% for index in config.get('indexes') or [] %}
    {% set name = (relation.identifier ~ '_' ~ index.columns | join('_') ~ '_dbt') | replace('"', '') %}
    {% do names.append(name) %}
    {% do statements.append('create index if not exists ' ~ adapter.quote(name) ~ ' on ' ~ relation
      ~ ' (' ~ index.columns | join(', ') ~ ')') %}
  {% endfor %}
  {% if load_cached_relation(relation) %}
    {% set existing = run_query("select indexname from pg_indexes where schemaname = '" ~ relation.schema
      ~ "' and tablename = '" ~ relation.identifier ~ "' and right(indexname, 4) = '_dbt'") %}
    {% for row in existing if row[0] not in names %}
      {% do statements.append('drop index ' ~ adapter.quote(relation.schema) ~ '.' ~ adapter.quote(row[0])) %}
    {% endfor %}
  {% endif %}
  {{ return(statements) }}
{% endmacro %}
