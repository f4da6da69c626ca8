-- The average final price of each category, rounded down.
INSERT INTO changes
SELECT category AS id, sum(final)::bigint / count(*) AS final
FROM (
  SELECT a.category, max(b.price) AS final
  FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
  GROUP BY a.id, a.category
)
GROUP BY category;
