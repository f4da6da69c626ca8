# The job of main.go as data: flights and their delays, for each airport and hour.
job: flights
params:
  input: testdata/flights.parquet
  output: out/flights
sources:
  flights:
    file: {url: "${input}"}
    event_time: {column: date, max_delay: 1m, ordered: true}
operators:
  hourly:
    from: flights
    key_by: [origin]
    window: {tumbling: 1h}
    # The mean of integers would be an exact numeric, which Parquet stores as text.
    aggregate: {flights: count(), avg_delay: avg(delay::float8), max_delay: max(delay)}
sinks:
  parquet: {from: hourly, file: {url: "${output}", format: parquet}}
