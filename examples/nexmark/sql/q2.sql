-- The bids on some auctions.
INSERT INTO result
SELECT auction, price FROM bid WHERE auction % 123 = 0;
