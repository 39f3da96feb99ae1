/** This module defines the clock readings that peers exchange in their pings and pongs. */

import * as t from "../../../base/encoding/codec.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { timeStep } from "../../../base/time/time_step.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { asCount, asFrame, asText } from "../channels.ts";

const stepReport = t.record({ lagsSinceMs: t.nullable(t.whole), latest: t.nullable(timeStep) });
/** What a process tells its peers of its time steps. See `multiraft/time/time_steps.ts`. */
export type StepReport = t.Decoded<typeof stepReport>;
const stepReports = t.record({ cluster: stepReport, settled: stepReport });

/** The time of one server in three degrees of caution. See `multiraft/time/cluster_time.ts`. */
export interface ClockReading {
  /** The name of the server. Its processes share one clock, and therefore count once. */
  readonly server: string;
  readonly wallMs: number;
  readonly nowMs: number;
  readonly settledMs: number;
  /** It is absent if the process knows of no jump. */
  readonly steps?: t.Decoded<typeof stepReports>;
}

/** The source of this process's readings, and the receiver of those of its peers. */
export interface ClockExchange {
  reading(): ClockReading;
  /** Announces a peer whose readings have yet to arrive. */
  expect(peer: ReplicaId): void;
  record(peer: ReplicaId, reading: ClockReading): void;
  forget(peer: ReplicaId): void;
}

export function readingToWire({ server, wallMs, nowMs, settledMs, steps }: ClockReading): Packable {
  const times = [wallMs, nowMs, settledMs].map((timeMs) => Math.max(0, Math.floor(timeMs)));
  return [server, ...times, ...steps === undefined ? [] : [stepReports.encode(steps)]];
}

/** Throws `malformed`. Further fields are ignored, so that a later release can add some. */
export function readingFromWire(packed: Packable): ClockReading {
  const [server, wallMs, nowMs, settledMs, steps] = asFrame(packed);
  return {
    server: asText(server),
    wallMs: asCount(wallMs),
    nowMs: asCount(nowMs),
    settledMs: asCount(settledMs),
    ...steps !== undefined && { steps: stepReports.decode(steps, "time steps") },
  };
}
