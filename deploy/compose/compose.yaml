# Sabot with Postgres and MinIO, for trying it out: see docs/operate/container.md.
# The passwords are public, so the ports are open only to this machine.
name: sabot

x-bucket: &bucket
  SABOT_BUCKET: s3://jobs?endpoint=http://minio:9000&path_style=true
  AWS_ACCESS_KEY_ID: minio-user
  AWS_SECRET_ACCESS_KEY: minio-password
  AWS_REGION: us-east-1

services:
  sabot:
    image: &image ${SABOT_IMAGE:-ghcr.io/sabot-stream/sabot:0.1.0}
    command: [run, /etc/sabot/shop.sql, --wait, "--sql=0.0.0.0:5432"]
    environment:
      <<: *bucket
      DATABASE_URL: postgres://postgres:try-postgres@postgres:5432/postgres
      SABOT_HTTP: 0.0.0.0:8080
      SABOT_HTTP_TOKEN: try-sabot-in-a-browser
      SABOT_PASSWORD_FILE: env:SQL_PASSWORDS
      SABOT_TLS_CERT: self-signed
      SQL_PASSWORDS: try-sabot
    configs: [{source: job, target: /etc/sabot/shop.sql}]
    ports: ["127.0.0.1:5433:5432", "127.0.0.1:8080:8080"]
    healthcheck: {test: [CMD, /proc/1/exe, healthcheck], interval: 2s, retries: 60}
    stop_grace_period: 2m # for the last checkpoint
    depends_on:
      bucket: {condition: service_completed_successfully}
      postgres: {condition: service_healthy}

  bucket:
    image: *image
    command: [bucket, create, --timeout=2m]
    environment: *bucket
    depends_on: [minio]

  minio:
    image: quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z
    command: [server, /data, "--address=0.0.0.0:9000"]
    environment:
      MINIO_ROOT_USER: minio-user
      MINIO_ROOT_PASSWORD: minio-password
      MINIO_BROWSER: "off"
      MINIO_UPDATE: "off"
    volumes: ["minio:/data"]

  postgres:
    image: postgres:18
    command: [postgres, -c, wal_level=logical]
    environment:
      POSTGRES_PASSWORD: try-postgres
    configs: [{source: tables, target: /docker-entrypoint-initdb.d/tables.sql}]
    ports: ["127.0.0.1:5434:5432"]
    # While the image creates the tables, the server listens only on its Unix socket.
    healthcheck: {test: [CMD, pg_isready, --host=127.0.0.1, --username=postgres], interval: 2s, retries: 60}
    volumes: ["postgres:/var/lib/postgresql"]

volumes:
  minio:
  postgres:

configs:
  tables:
    content: |
      CREATE TABLE orders (id serial PRIMARY KEY, customer text NOT NULL, amount int NOT NULL);
      INSERT INTO orders (customer, amount) VALUES ('ann', 30), ('bob', 20), ('ann', 12);
  job:
    content: |
      SET client_views = true;

      CREATE MIRROR db FROM (connector = 'postgres', url = '$${DATABASE_URL}', create = true);

      CREATE MATERIALIZED VIEW totals AS
      SELECT customer, sum(amount) AS total FROM orders GROUP BY customer;
