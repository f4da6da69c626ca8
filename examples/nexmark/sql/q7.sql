-- The highest bids of each 10 seconds.
INSERT INTO result
SELECT b.auction, b.price, b.bidder, b.dateTime, b.extra
FROM bid b JOIN (
  SELECT max(price) AS price, window_start, window_end FROM tumble(bid, '10 seconds') GROUP BY 2, 3
) m ON b.price = m.price AND b.dateTime BETWEEN m.window_start AND m.window_end;
