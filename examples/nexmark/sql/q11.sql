-- The number of bids in each bidder's sessions.
INSERT INTO result
SELECT bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM session(bid, '10 seconds', partition => bidder)
GROUP BY bidder, window_start, window_end;
