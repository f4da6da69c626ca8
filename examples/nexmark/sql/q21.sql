-- The id of each bid's channel.
INSERT INTO result
SELECT * FROM (
  SELECT auction, bidder, price, channel,
    CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
      ELSE split_part(split_part(replace(url, '?', '&'), '&channel_id=', 2), '&', 1) END AS channel_id
  FROM bid
)
WHERE channel_id <> '';
