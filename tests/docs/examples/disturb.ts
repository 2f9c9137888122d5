const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

export const seedsOf = (count) => Array.from({ length: count }, (_, i) => FIRST_SEED + i);

export const below = (cluster, limit) => Math.floor(cluster.random() * limit);

export const pick = (cluster, values) => values[below(cluster, values.length)];

/** Changes the network or a clock, or lets time pass. Messages are often still in flight afterwards. */
export async function disturb(cluster, nodes) {
  const kind = below(cluster, 20);
  if (kind < 4) {
    const alone = pick(cluster, nodes);
    cluster.partition(
      alone,
      nodes.filter((node) => node !== alone && cluster.random() < 0.3),
    );
  } else if (kind < 7) cluster.heal();
  else if (kind < 8) cluster.setClock(pick(cluster, nodes), cluster.now + pick(cluster, [0, -3_600_000, 3_600_000]));
  // An hour lets the replicas compact.
  else await cluster.advance(kind === 8 && cluster.random() < 0.2 ? 3_600_000 : below(cluster, 30));
}
