-- The last bid of each bidder on each auction.
INSERT INTO changes
SELECT * FROM bid QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY dateTime DESC) = 1;
