/** The queue, as the coordinator of work groups reads it. */

import type { BatchRecord } from "../batch/batch_reader.ts";
import type { Place } from "../protocol/homes.ts";
import type { Part } from "./lane_supply.ts";
import type { Lane } from "./machine.ts";

export interface Messages {
  /** The partitions of a topic; rejects with `no_such_topic`. */
  partitions(topic: string): Promise<readonly Place[]>;
  offset(place: Place, at: "earliest" | "latest"): Promise<number>;
  read(place: Place, offset: number): Promise<Part>;
  /** Sends a copy of a dead job; to send it again changes nothing. */
  bury(place: Place, lane: Lane, record: BatchRecord, tries: number): Promise<void>;
}
