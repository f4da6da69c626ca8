SET params.note = 'none';
CREATE TABLE events WITH (connector = 'file', url = '${input}', watch = '1s');
CREATE TABLE copies WITH (connector = 'file', url = '${output}', format = 'jsonl', roll_age = '1s');
INSERT INTO copies SELECT *, '${note} ${PASSWORD} ${PARAMETER}' AS label FROM events;
