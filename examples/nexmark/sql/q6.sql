-- The moving average of each seller's final prices, rounded down.
INSERT INTO changes
SELECT id, seller, sum(price) OVER recent::bigint / count(*) OVER recent AS avg_price
FROM (
  SELECT a.id, a.seller, b.price, b.dateTime AS sold
  FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
  QUALIFY row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime) = 1
)
WINDOW recent AS (PARTITION BY seller ORDER BY sold ROWS 10 PRECEDING);
