-- All bids, in another currency.
INSERT INTO result
SELECT auction, bidder, (price::numeric(19) * 0.908)::numeric(23, 3) AS price, dateTime, extra FROM bid;
