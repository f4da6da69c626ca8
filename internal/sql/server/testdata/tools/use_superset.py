"""Adds a database and a dataset to Superset through its API. The arguments are a URL and an empty folder."""
import contextlib
import os
import pathlib
import secrets
import sys

config = pathlib.Path(sys.argv[2], "config.py")
config.write_text(f"SECRET_KEY = '{secrets.token_hex()}'\nWTF_CSRF_ENABLED = False\nTALISMAN_ENABLED = False\n")
os.environ.update(SUPERSET_HOME=sys.argv[2], SUPERSET_CONFIG_PATH=str(config))

with contextlib.redirect_stdout(sys.stderr):
    from flask_appbuilder import Model
    from superset import appbuilder, db, security_manager
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        Model.metadata.create_all(db.engine)  # much faster than its migrations
        appbuilder.add_permissions(update_perms=True)
        security_manager.sync_role_definitions()
        security_manager.add_user("ann", "Ann", "Admin", "ann@example.com", security_manager.find_role("Admin"), "test")
        db.session.commit()

client = app.test_client()
headers = {}


def api(path, **body):
    response = client.open("/api/v1/" + path, method="POST" if body else "GET", json=body or None, headers=headers)
    assert response.status_code < 300, (path, response.text)
    return response.json


headers["Authorization"] = "Bearer " + api("security/login", username="ann", password="test", provider="db")["access_token"]
database = api("database/", database_name="shop", sqlalchemy_uri=sys.argv[1])["id"]
print(sorted(api(f"database/{database}/schemas/")["result"]))
for schema in "public", "shop":
    for table in api(f"database/{database}/tables/?q=(schema_name:{schema})")["result"]:
        metadata = api(f"database/{database}/table_metadata/?schema={schema}&name={table['value']}")
        print(table, metadata["comment"], [(c["name"], c["longType"], c["comment"]) for c in metadata["columns"]])
print(api("sqllab/execute/", database_id=database, schema="shop", sql="select * from cities order by 1")["data"])
dataset = api("dataset/", database=database, schema="shop", table_name="orders")["id"]
chart = {"columns": ["city"], "metrics": ["count"], "orderby": [["count", False]]}
print(api("chart/data", datasource={"id": dataset, "type": "table"}, queries=[chart])["result"][0]["data"])
