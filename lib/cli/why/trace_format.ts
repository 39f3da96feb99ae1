/**
 * This module formats the *trace* of a message for the terminal. The trace shows who sent the
 * message, when each replica stored it, and who received it.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import { printable } from "../../base/text/visible.ts";
import type { Receiver } from "../../protocol/mod.ts";
import { counted, groupedNumber } from "../../base/text/units.ts";
import { displayGroupName } from "../../protocol/groups/group_names.ts";
import type { GroupTrace, MessageTrace, ReplicaTrace } from "./trace.ts";

/** A row of the trace table, which has no header. */
export type Row = readonly [stage: string, subject: string, detail: string];

export function traceRows(trace: MessageTrace): Row[] {
  const { record, producer, sender, term, replicas, readers, groups } = trace;
  const key = record.key === null ? "no key" : `key ${displayText(record.key)}`;
  const bytes = counted(record.value?.length ?? 0, "byte");
  const from = sender === null ? "by an unknown client" : clientText(sender);
  const sequence = producer === null
    ? "without a sequence number, so a retry would be stored twice"
    : `message ${groupedNumber(producer.message)} of producer ${producer.id}`;
  return [
    ["message", timeText(record.timestampMs), `${key}, ${bytes}`],
    ["sent", from, sequence],
    ...replicas.map((replica): Row => ["stored", replica.broker, commitText(replica, term)]),
    ...readers.map((reader, at) => deliveryRow(reader, at, readers.length, "fetched")),
    ...groups.flatMap((group): Row[] => {
      const { workers } = group;
      const name = displayGroupName(group.group);
      const rows = workers.map((worker, at) =>
        deliveryRow(worker, at, workers.length, `for ${name}`)
      );
      return [...rows, ["group", name, groupText(group)]];
    }),
    ...groups.length + readers.length > 0 ? [] : [["received", "by nobody", NO_CONSUMER] as const],
  ];
}

const NO_CONSUMER = "according to the brokers' records, and no group reads this topic";

function deliveryRow(receiver: Receiver, at: number, count: number, verb: string): Row {
  const deliveries = count === 1 ? "once" : `${at + 1} of ${count} times`;
  return ["received", clientText(receiver), `${intervalText(receiver)}; ${verb} ${deliveries}`];
}

function clientText({ client, host }: Pick<Receiver, "client" | "host">): string {
  return printable(`by ${client || "a client without a name"} at ${host}`);
}

function intervalText({ fromMs, toMs }: Pick<Receiver, "fromMs" | "toMs">): string {
  return toMs === fromMs ? timeText(fromMs) : `${timeText(fromMs)} to ${timeText(toMs)}`;
}

/**
 * Describes when a replica committed the message. `silent` is the error if its broker did not
 * respond.
 */
function commitText(
  { leads, committed, silent }: ReplicaTrace,
  term: number,
): string {
  const role = leads ? `; it is the leader, and the message is from term ${term}` : "";
  if (silent !== null) return silent;
  if (committed === null) return `not yet${role}`;
  const { fromMs, toMs } = committed;
  if (fromMs === 0) return `before it started at ${timeText(toMs)}${role}`;
  return intervalText(committed) + role;
}

/** Describes the message's state in a group. `position` is a consumer group's committed offset. */
function groupText(
  { kind, state, position, tries: attempts, atMs, isSuspended }: GroupTrace,
): string {
  if (state === "finished") {
    return position === null
      ? "finished"
      : `finished: its committed offset is ${groupedNumber(position)}`;
  }
  if (kind === "consumer") {
    return position === null
      ? "not yet: it has no committed offset in this partition"
      : `not yet: its committed offset is ${groupedNumber(position)}`;
  }
  const deliveries = attempts === 0
    ? "not delivered yet"
    : `delivered ${counted(attempts ?? 0, "time")}`;
  if (state === "dead") return `dead: ${deliveries}`;
  if (isSuspended) {
    return atMs === null ? "suspended" : `suspended, at most until ${timeText(atMs)}`;
  }
  return atMs === null ? deliveries : `${deliveries}, again from ${timeText(atMs)} on`;
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
