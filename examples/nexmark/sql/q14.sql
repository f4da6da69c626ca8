-- The bids in a range of prices, with their time of day and a count of one letter.
INSERT INTO result
SELECT auction, bidder, (price::numeric(19) * 0.908)::numeric(23, 3) AS price,
  CASE WHEN hour(dateTime) BETWEEN 8 AND 18 THEN 'dayTime' WHEN hour(dateTime) IN (7, 19) THEN 'otherTime'
    ELSE 'nightTime' END AS "bidTimeType",
  dateTime, extra, length(extra) - length(replace(extra, 'c', '')) AS c_counts
FROM bid
WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000;
