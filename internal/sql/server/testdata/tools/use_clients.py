"""Prints the tables, columns and rows that one client finds. The arguments are a URL and the client."""
import asyncio
import glob
import sys

URL = sys.argv[1]
TABLES = [("public", "goals"), ("public", "samples"), ("public", "high"), ("shop", "cities"), ("shop", "orders")]
QUERIES = [f"select * from {schema}.{name} order by 1" for schema, name in TABLES]
COLUMNS = """select relname, relkind, attname, atttypid::regtype::text from pg_class c join pg_attribute on attrelid = c.oid
    where relnamespace = 'shop'::regnamespace and relkind = 'm' and attnum > 0 order by 1, attnum"""


def engine(driver):
    import sqlalchemy
    return sqlalchemy.create_engine(URL.replace(":", f"+{driver}:", 1))


def read(cursor):
    for query in QUERIES + [COLUMNS]:
        cursor.execute(query)
        print([column[0] for column in cursor.description])
        for row in cursor.fetchall():
            print([bytes(value) if isinstance(value, memoryview) else value for value in row])


def use_psycopg2():
    import psycopg2
    read(psycopg2.connect(URL).cursor())


def use_psycopg():
    import psycopg
    from psycopg.types.enum import EnumInfo
    with psycopg.connect(URL) as c:
        read(c.cursor())
        read(c.cursor(binary=True))
        print(EnumInfo.fetch(c, "stage").labels, psycopg.types.TypeInfo.fetch(c, "int4"))


def use_sqlalchemy():
    import sqlalchemy
    for driver in "psycopg2", "psycopg":
        with engine(driver).connect() as c:
            i = sqlalchemy.inspect(c)
            print(i.get_schema_names(), sorted(i.get_table_names()), i.get_view_names(), i.get_sequence_names())
            print(sorted(i.get_materialized_view_names("shop")), i.get_enums(), i.get_pk_constraint("goals"))
            for schema, name in TABLES:
                print(*i.get_columns(name, schema), sep="\n")
                print(i.has_table(name, schema), i.get_table_comment(name, schema), i.get_indexes(name, schema))
                table = sqlalchemy.Table(name, sqlalchemy.MetaData(), schema=schema, autoload_with=c)
                print(c.execute(table.select().order_by(table.c[0])).all())


def use_sqlalchemy_orm():
    from sqlalchemy import ForeignKey, orm, select

    class Base(orm.DeclarativeBase):
        __table_args__ = {"schema": "shop"}

    class Order(Base):
        __tablename__ = "orders"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        city: orm.Mapped[str] = orm.mapped_column(ForeignKey("shop.cities.city"))

    class City(Base):
        __tablename__ = "cities"
        city: orm.Mapped[str] = orm.mapped_column(primary_key=True)
        sales = orm.relationship(Order, order_by=Order.id)

    pool = engine("psycopg2")
    for load in orm.lazyload, orm.joinedload, orm.selectinload, orm.subqueryload:
        for name in "Bonn", "Ulm", "Kiel":
            with orm.Session(pool) as session:
                query = select(City).where(City.city == name).options(load(City.sales)).order_by(City.city).limit(1)
                print([[o.id for o in c.sales] for c in session.scalars(query).unique()], session.get(Order, 3).city)


def use_django():
    import urllib.parse
    import django.conf
    from django.core.paginator import Paginator
    from django.db import models, transaction

    url = urllib.parse.urlparse(URL)
    django.conf.settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "NAME": url.path[1:], "USER": url.username, "HOST": url.hostname,
        "PORT": url.port, "DISABLE_SERVER_SIDE_CURSORS": True}})
    django.setup()

    class City(models.Model):
        city = models.TextField(primary_key=True)
        cents = models.BigIntegerField()

        class Meta:
            app_label, db_table = "shop", '"shop"."cities"'

    class Order(models.Model):
        city = models.ForeignKey(City, models.DO_NOTHING, db_column="city")
        cents = models.IntegerField()

        class Meta:
            app_label, db_table = "shop", '"shop"."orders"'

    for n in 1, 2, 3:
        with transaction.atomic():
            orders = Order.objects.select_related("city").order_by("-cents")
            print(orders.get(pk=n).city.cents, Order.objects.first(), orders.filter(id__gt=n).exists())
            print(list(Paginator(orders, 1).page(n)), City.objects.filter(pk__in=orders.filter(id=n).values("city")))
            print(orders.filter(city__city__icontains="o", id__lte=n).aggregate(models.Sum("cents")))


def use_pandas():
    import pandas
    for schema, name in TABLES:
        frame = pandas.read_sql_table(name, engine("psycopg2"), schema)
        print(frame.dtypes, frame.sort_values(frame.columns[0]).to_csv(index=False))


def use_polars():
    import polars
    for reader in "connectorx", "adbc":
        for query in QUERIES + ["select matviewname from pg_matviews order by 1"]:
            frame = polars.read_database_uri(query, URL, engine=reader)
            print(frame.schema, frame.rows())


def use_adbc():
    import adbc_driver_postgresql.dbapi as adbc
    with adbc.connect(URL) as c, c.cursor() as cursor:
        read(cursor)
        for schema, name in TABLES:
            print(c.adbc_get_table_schema(name, db_schema_filter=schema))
        catalog, = c.adbc_get_objects(catalog_filter=c.adbc_current_catalog).read_all().to_pylist()
        tables = {t["table_name"]: t for schema in catalog["catalog_db_schemas"] for t in schema["db_schema_tables"]}
        for name, table in sorted(tables.items()):
            print(name, table["table_type"], *sorted(map(str, table["table_columns"])), sep="\n")
        print(tables["goals"]["table_constraints"])


def use_asyncpg():
    import asyncpg

    async def run():
        async with asyncpg.create_pool(URL, min_size=1) as pool:
            for query in QUERIES + [COLUMNS]:
                print(await pool.fetch(query))
            print(await pool.fetch("select id from shop.orders where cents = any($1) and stage = any($2)", [70, 100], ["new"]))
            print(await pool.fetch("select typname, format_type($2, $3) from pg_type where oid = $1", 25, 1043, 9))
    asyncio.run(run())


def use_duckdb():
    import duckdb
    import duckdb_extension_postgres_scanner as package
    extension, = glob.glob(package.__path__[0] + "/**/*.duckdb_extension", recursive=True)
    c = duckdb.connect()
    c.execute(f"load '{extension}'; attach '{URL}' as s (type postgres, read_only); use s")
    print(*c.execute("from (show all tables) where schema in ('public', 'shop')").fetchall(), sep="\n")
    for query in QUERIES + ["select count(*) from shop.cities", "select id from shop.orders where city = 'Ulm'"]:
        print(c.execute(f"select columns(*)::text from ({query})").fetchall())


globals()["use_" + sys.argv[2]]()
