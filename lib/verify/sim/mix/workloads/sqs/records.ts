/** This module defines the settings of the workload `sqs`, and the records that its judge reads. */

import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";

/** SQS accepts no shorter retention period, but a queue follows one that its topic is given. */
export const MIN_RETENTION_MS = 60_000;

/** The attributes that decide where a message goes. A `maxReceiveCount` of 0 means no policy. */
export interface Attributes {
  readonly retentionMs?: number;
  readonly maxReceiveCount?: number;
}

export interface Receive {
  readonly max: number;
  readonly waitSeconds: number;
  readonly visibilitySeconds: number;
  /** How long the client waits for a response, beyond the wait of its poll. */
  readonly patienceMs: number;
}

/** The values from which the clients of one application choose. */
export interface Habits {
  readonly waitsSeconds: readonly number[];
  readonly visibilitiesSeconds: readonly number[];
  readonly patiencesMs: readonly number[];
  /** The number of message groups. */
  readonly groups: number;
}

export interface Settings {
  readonly queue: string;
  readonly deadLetters: string;
  readonly isFifo: boolean;
  readonly attributes: Required<Attributes>;
  readonly habits: Habits;
  /** The programs that poll the queue. Each fails to delete this share of its messages. */
  readonly consumers: readonly (Receive & { readonly failing: number })[];
}

export interface SentMessage {
  readonly message: Message;
  readonly delayMs: number;
  /** The `MessageId` of the response, or null without one. */
  id: string | null;
}

/** A message in the response to a receive. */
export interface Delivery {
  readonly queue: string;
  /** The `MessageId`. Two stored copies of one message have different ids. */
  readonly id: string;
  /** It is null for a message that the ledger has not created, such as the tick of a schedule. */
  readonly message: Message | null;
  readonly handle: string;
  readonly receiveCount: number;
  readonly visibilityMs: number;
  readonly receive: Call;
  /** Its position in the response. */
  readonly position: number;
  readonly deletions: Call[];
  readonly changes: { readonly call: Call; readonly visibilityMs: number }[];
}

export class Records {
  readonly sent: SentMessage[] = [];
  readonly deliveries: Delivery[] = [];
  /** For each move task that was seen as completed, the times of its start and of that sighting. */
  readonly completedMoves: { readonly startMs: number; readonly seenMs: number }[] = [];
  /** The outdated retention periods of leaders without space, each with the time of its sighting. */
  readonly staleRetentions: { readonly retentionMs: number; readonly atMs: number }[] = [];
  /** For each retention period of the queue, the time at which the managers first had it. */
  readonly storedRetentions = new Map<number, number>();

  of(message: Message): Delivery[] {
    return this.deliveries.filter((delivery) => delivery.message === message);
  }

  /** Returns the deliveries of each stored copy in each queue, in the order of their responses. */
  byCopy(): Delivery[][] {
    return [...Map.groupBy(this.deliveries, ({ queue, id }) => `${queue} ${id}`).values()];
  }
}
