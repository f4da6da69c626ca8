CREATE FUNCTION numbered(TABLE) RETURNS TABLE (n bigint) LANGUAGE python WITH (handler = 'counter:numbered');

CREATE TABLE counts WITH (connector = 'file', url = '${output}', format = 'csv');

INSERT INTO counts SELECT * FROM numbered(TABLE '${input}' PARTITION BY name);
