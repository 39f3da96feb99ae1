/** This module draws the queue of the workload `history`, and what its jobs do. */

import type { Prng } from "../../../../../base/prng.ts";
import type { Draft } from "../../draft.ts";
import { leaveRoomForProducers } from "../streams/support.ts";

export const QUEUE = "orders";
export const HISTORY = "orders.history";
export const LOGS = "orders.logs";
export const DEAD_LETTERS = "orders.dead";
export const KEEP_RESULTS_MS = 600_000;

/** A partition that is full of ids would rightly refuse jobs for a long time. */
const MIN_JOB_IDS = 512;

export interface Settings {
  readonly partitions: number;
  readonly workers: number;
  /** Whether the handler calls a step. */
  readonly steps: boolean;
  readonly inputs: boolean;
  readonly logs?: boolean;
  /** How long a job stays listed after its dead letter was sent, or null without dead letters. */
  readonly keepDeadMs: number | null;
  /** The sizes of inputs. Large ones fill segments, so that retention deletes finished jobs. */
  readonly sizes: readonly number[];
}

export interface OrderPlan {
  readonly hasId: boolean;
  readonly key: string | null;
  readonly bytes: number;
  readonly delayMs: number;
  /** The number of attempts that fail before the last one. */
  readonly failures: number;
  readonly ending: "done" | "dead";
}

export function drawSettings(random: Prng, draft: Draft): Settings {
  const partitions = random.pick([1, 1, 3]);
  const keepDeadMs = random.pick([null, null, 0, 1.5 * KEEP_RESULTS_MS]);
  draft.topic({ name: QUEUE, partitions, untilDone: true });
  draft.topic({ name: HISTORY, partitions: random.pick([1, 1, 2]) });
  const logs = random.chance(0.6);
  if (logs) draft.topic({ name: LOGS, partitions: random.pick([1, 2]) });
  if (keepDeadMs !== null) draft.topic({ name: DEAD_LETTERS, partitions: 1 });
  draft.raiseLimit("jobIds", MIN_JOB_IDS);
  leaveRoomForProducers(draft);
  const settings = {
    partitions,
    workers: random.between(1, 2),
    steps: random.chance(0.5),
    inputs: random.chance(0.85),
    logs,
    keepDeadMs,
    sizes: random.pick([[0], [0, 0, 12_000]]),
  };
  if (random.chance(0.5)) favourEarlyCheckpoints(random, draft);
  return settings;
}

/** A checkpoint waits for the history only if it is due long before its segment is full. */
function favourEarlyCheckpoints(random: Prng, draft: Draft): void {
  const { cluster } = draft;
  draft.cluster = {
    ...cluster,
    segmentBytes: Math.max(cluster.segmentBytes, 65_536),
    limits: { ...cluster.limits, checkpointLogBytes: random.pick([512, 2_048]) },
  };
}

export function drawOrder(random: Prng, { sizes }: Settings): OrderPlan {
  return {
    hasId: random.chance(0.6),
    key: random.pick([null, "a", "b"]),
    bytes: random.pick(sizes),
    delayMs: random.chance(0.15) ? 2_000 : 0,
    failures: random.pick([0, 0, 1, 2]),
    ending: random.chance(0.12) ? "dead" : "done",
  };
}
