-- The persons who open an auction in the 10 seconds in which they register.
INSERT INTO result
SELECT id, name, window_start AS stime
FROM tumble(person, '10 seconds') p
WHERE EXISTS (SELECT FROM tumble(auction, '10 seconds') a WHERE a.seller = p.id AND a.window_start = p.window_start);
