-- All bids.
INSERT INTO result
SELECT auction, bidder, price, dateTime, extra FROM bid;
