-- The auctions with the most bids in the last 10 seconds, every 2 seconds.
INSERT INTO result
SELECT auction, num
FROM (
  SELECT auction, count(*) AS num, window_end
  FROM hop(bid, '2 seconds', '10 seconds')
  GROUP BY auction, window_end
)
QUALIFY rank() OVER (PARTITION BY window_end ORDER BY num DESC) = 1;
