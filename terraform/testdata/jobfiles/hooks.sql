-- Only ECS adds these statements to job.sql, because a function cannot listen on a port.
CREATE TABLE hooks (n bigint) WITH (connector = 'http', listen = ':8081', token_file = '/tmp/files/token');
CREATE TABLE posted WITH (connector = 'file', url = '${output}-posted', format = 'csv');
INSERT INTO posted SELECT * FROM hooks;
