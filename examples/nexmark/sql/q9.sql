-- The winning bid of each auction.
INSERT INTO changes
SELECT a.*, b.auction, b.bidder, b.price, b.dateTime AS "bid_dateTime", b.extra AS bid_extra
FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
QUALIFY row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime) = 1;
