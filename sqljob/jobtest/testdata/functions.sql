CREATE FUNCTION score(t text) RETURNS int LANGUAGE http WITH (url = '${MODEL}');
CREATE FUNCTION score(n int) RETURNS int LANGUAGE http WITH (url = '${MODEL}');
CREATE FUNCTION doubled(t text) RETURNS int RETURN 2 * score(t);
CREATE TABLE posts (body text) WITH (connector = 'postgres', url = '${SHOP_DB}', table = 'posts');
CREATE MATERIALIZED VIEW scores AS SELECT doubled(body) FROM posts;
