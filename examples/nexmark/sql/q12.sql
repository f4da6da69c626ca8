-- The number of each bidder's bids in 10 seconds of processing time.
INSERT INTO result
SELECT bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM tumble((SELECT bidder, proctime() AS seen FROM bid), seen, '10 seconds')
GROUP BY bidder, window_start, window_end;
