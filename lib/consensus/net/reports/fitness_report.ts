/**
 * This module defines what a manager or a broker reports in its pings about its ability to lead. See
 * "Servers that cannot lead" in `../../multiraft/DESIGN.md`.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { asCount, asFrame, asText } from "../channels.ts";

export interface FitnessReport {
  /** 0 for a healthy process. Leaderships move to processes with a lower penalty. */
  readonly penalty: number;
  /** The peers to which the process has no working link, whether they are running or not. */
  readonly missing: readonly ReplicaId[];
  /** The peers that others have reported as missing, and to which this process has a link. */
  readonly reached: readonly ReplicaId[];
  /** The peers that are known to be at one end of a broken link. */
  readonly linkEnds: readonly ReplicaId[];
  /** Whether the disk has been slow recently, even if not for long enough to get a penalty. */
  readonly hasSlowSyncs: boolean;
  /** Whether the event loop has been late recently. */
  readonly isLate: boolean;
  /** The sustained delay of the event loop in whole milliseconds, or 0 from those releases. */
  readonly loopDelayMs: number;
}

export function encodeFitnessReport(report: FitnessReport): Packable {
  const { penalty, missing, reached, linkEnds, hasSlowSyncs, isLate, loopDelayMs } = report;
  return [penalty, missing, reached, linkEnds, hasSlowSyncs, isLate, loopDelayMs];
}

/** Throws `malformed`. Further fields are ignored, so that a later release can add some. */
export function decodeFitnessReport(packed: Packable | undefined): FitnessReport | null {
  if (packed === undefined) return null;
  const [penalty, missing, reached, linkEnds, hasSlowSyncs, isLate, loopDelayMs = 0] = asFrame(
    packed,
  );
  return {
    penalty: asCount(penalty),
    missing: asFrame(missing).map(asText),
    reached: asFrame(reached).map(asText),
    linkEnds: asFrame(linkEnds).map(asText),
    hasSlowSyncs: hasSlowSyncs === true,
    isLate: isLate === true,
    loopDelayMs: asCount(loopDelayMs),
  };
}
