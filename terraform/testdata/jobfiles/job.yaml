job: copy
params: {input: in, output: out, note: none}
sources:
  events: {file: {url: "${input}", watch: 1s}}
  hooks: {http: {listen: ":8081", token_file: /tmp/files/token, columns: {n: int64}}}
operators:
  labeled:
    from: events
    add: {label: "'${note} ${PASSWORD} ${PARAMETER}'"}
sinks:
  out: {from: labeled, file: {url: "${output}", format: jsonl, roll_age: 1s}}
  posted: {from: hooks, file: {url: "${output}-posted", format: csv}}
