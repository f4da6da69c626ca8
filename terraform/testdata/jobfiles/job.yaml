job: copy
params: {input: in, output: out, note: none}
sources:
  events: {file: {url: "${input}", watch: 1s}}
operators:
  labeled:
    from: events
    add: {label: "'${note} ${PASSWORD} ${PARAMETER}'"}
sinks:
  out: {from: labeled, file: {url: "${output}", format: jsonl, roll_age: 1s}}
