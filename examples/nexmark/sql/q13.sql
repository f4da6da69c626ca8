-- Each bid with a value from a static table.
INSERT INTO result
SELECT b.auction, b.bidder, b.price, b.dateTime, s.value
FROM bid b JOIN side_input FOR SYSTEM_TIME AS OF proctime() s ON b.auction % 10000 = s.key;
