// The stages of a job. The operators of a stage run in the same lanes, one after the other, so they share
// its load.

/**
 * @typedef {{
 *   id: number, key: string[], nodes: any[],
 *   busy: number | null, blocked: number | null, queue: number | null,
 *   watermark: string | null, bottleneck: boolean,
 * }} Stage
 */

/**
 * withoutKeys removes key-by operators and connects their
 * neighbours. The next stage's header shows the key.
 */
export function withoutKeys(graph) {
  const senders = new Map(graph.filter((n) => n.kind === "key-by").map((n) => [n.name, n.inputs]));
  const through = (name) => (senders.has(name) ? senders.get(name).flatMap(through) : [name]);
  return graph.filter((n) => !senders.has(n.name)).map((n) => ({ ...n, inputs: n.inputs.flatMap(through) }));
}

/** stagesOf returns the stages of a graph in their order. @returns {Stage[]} */
export function stagesOf(graph) {
  const stages = new Map();
  for (const node of graph) {
    if (!stages.has(node.stage)) {
      const { stage: id, key, busy, blocked, queue, watermark } = node;
      stages.set(id, { id, key: key ?? [], nodes: [], busy, blocked, queue, watermark, bottleneck: false });
    }
    stages.get(node.stage).nodes.push(node);
  }
  const sorted = [...stages.values()].sort((a, b) => a.id - b.id);
  const slowest = bottleneck(sorted);
  if (slowest) slowest.bottleneck = true;
  return sorted;
}

/**
 * bottleneck returns the stage that all others wait for: the last one that is busy all the time while its
 * queue is full or a stage in front of it is blocked.
 */
function bottleneck(stages) {
  return stages.findLast(
    (s, i) => s.busy >= 0.85 && (s.queue >= 0.9 || stages.slice(0, i).some((before) => before.blocked >= 0.5)),
  );
}
