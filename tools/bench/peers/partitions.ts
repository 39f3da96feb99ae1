/**
 * This module defines the load that shows what partitions cost. It sends the same messages to one
 * partition and to many, alternately.
 */

import { sleep } from "../../harness/harness.ts";
import { withServerMicros } from "../processor_time.ts";
import { titleWithProducers } from "./everyday.ts";
import type { Load, Row } from "./part.ts";
import { SteadyClient, type SteadyLoad } from "./steady_client.ts";

const ONE: SteadyLoad = { partitions: 1, producers: 1, rate: 1_000 };
const MANY: SteadyLoad = { ...ONE, partitions: 500 };
const LEAD_IN_MS = 500;
const MEASURED_MS = 3_500;
/** The work that follows the last message, such as marking the logs, counts for its own load. */
const TRAILING_MS = 1_200;

/** The titles differ from that of the part `steady`, whose results they would otherwise replace. */
function rowsOf(load: SteadyLoad): [delay: Row, time: Row] {
  const [title, { partitions }] = [titleWithProducers(load), load];
  return [
    { title: `${title}: median delay`, field: `p50Ms ${partitions}`, unit: " ms" },
    {
      title: `${title}: servers' time a message`,
      field: `serverMicros ${partitions}`,
      unit: " us",
    },
  ];
}

export function quietPartitions(): Load {
  const clients = [ONE, MANY].map((load) => ({ load, client: new SteadyClient(load) }));
  const [[oneDelay, oneTime], [manyDelay, manyTime]] = [ONE, MANY].map(rowsOf);
  return {
    rows: [oneDelay, oneTime, manyDelay, { ...manyTime, baseline: { row: oneTime, limit: 1.4 } }],
    warmUps: 3,
    async run(nodes, { harness, scale }) {
      // Kafka's figures would mean nothing without its minutes of warm-up.
      if (nodes.warmUpMs !== undefined) return null;
      const times = { leadInMs: LEAD_IN_MS * scale, measuredMs: MEASURED_MS * scale };
      const figures: Record<string, number> = {};
      for (const { load: { partitions }, client } of clients) {
        const { p50Ms, serverMicros } = await withServerMicros(nodes.pids(), async () => {
          const found = await client.round(nodes, harness, times);
          await sleep(TRAILING_MS * scale);
          return found;
        });
        figures[`p50Ms ${partitions}`] = p50Ms;
        figures[`serverMicros ${partitions}`] = serverMicros;
      }
      return figures;
    },
    async stop() {
      for (const { client } of clients) await client.stop();
    },
  };
}
