-- All bids, in a folder for each minute.
INSERT INTO folders
SELECT auction, bidder, price, dateTime, extra,
  format_time(dateTime, '%Y-%m-%d') AS dt, format_time(dateTime, '%H:%M') AS hm
FROM bid;
