/** Formats the trace of a message for the terminal. */

import { displayText } from "../../base/bytes.ts";
import { printable } from "../../base/visible.ts";
import type { Receiver } from "../../queue/protocol/mod.ts";
import { counted, groupedNumber } from "../cli/units.ts";
import { shownGroupName } from "../../queue/protocol/group_names.ts";
import type { GroupLife, MessageLife, ReplicaLife } from "./life.ts";

/** A row of a table without a header. */
export type Row = readonly [part: string, who: string, what: string];

export function lifeRows(life: MessageLife): Row[] {
  const { record, producer, sender, term, replicas, readers, groups } = life;
  const key = record.key === null ? "no key" : `key ${displayText(record.key)}`;
  const bytes = counted(record.value?.length ?? 0, "byte");
  const from = sender === null ? "by a client that no broker remembers" : byText(sender);
  const number = producer === null
    ? "without a number: a repeat would be stored twice"
    : `message ${groupedNumber(producer.message)} of producer ${producer.id}`;
  return [
    ["message", timeText(record.timestampMs), `${key}, ${bytes}`],
    ["sent", from, number],
    ...replicas.map((replica): Row => ["stored", replica.broker, storedText(replica, term)]),
    ...readers.map((reader, at) => receivedRow(reader, at, readers.length, "fetched")),
    ...groups.flatMap((group): Row[] => {
      const { workers } = group;
      const name = shownGroupName(group.group);
      const rows = workers.map((one, at) => receivedRow(one, at, workers.length, `for ${name}`));
      return [...rows, ["group", name, groupText(group)]];
    }),
    ...groups.length + readers.length > 0 ? [] : [["received", "by nobody", NOBODY] as const],
  ];
}

const NOBODY = "that a broker remembers, and no group reads this topic";

function receivedRow(receiver: Receiver, at: number, count: number, how: string): Row {
  const often = count === 1 ? "once" : `${at + 1} of ${count} times`;
  return ["received", byText(receiver), `${spanText(receiver)}; ${how} ${often}`];
}

function byText({ client, host }: Pick<Receiver, "client" | "host">): string {
  return printable(`by ${client || "a client without a name"} at ${host}`);
}

function spanText({ fromMs, toMs }: Pick<Receiver, "fromMs" | "toMs">): string {
  return toMs === fromMs ? timeText(fromMs) : `${timeText(fromMs)} to ${timeText(toMs)}`;
}

function storedText({ leads, committed, silent }: ReplicaLife, term: number): string {
  const role = leads ? `; it leads, and the message is of term ${term}` : "";
  if (silent !== null) return silent;
  if (committed === null) return `not yet${role}`;
  const { fromMs, toMs } = committed;
  if (fromMs === 0) return `before it started at ${timeText(toMs)}${role}`;
  return spanText(committed) + role;
}

function groupText({ kind, state, position, tries, atMs }: GroupLife): string {
  if (state === "finished") {
    return position === null ? "finished" : `finished: it goes on at ${groupedNumber(position)}`;
  }
  if (kind === "consumer") {
    return position === null
      ? "not yet: it has not begun in this partition"
      : `not yet: it is at ${groupedNumber(position)}`;
  }
  const often = tries === 0 ? "not handed out yet" : `handed out ${counted(tries ?? 0, "time")}`;
  if (state === "dead") return `dead: ${often}`;
  return atMs === null ? often : `${often}, again from ${timeText(atMs)} on`;
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
