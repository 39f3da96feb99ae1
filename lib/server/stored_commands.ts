/** Entries of a log in words, for `trilog inspect`. */

import { displayText } from "../base/bytes.ts";
import { NO_PRODUCER, readBatchHeader } from "../queue/batch/batch_header.ts";
import { bankApp } from "../apps/bank/application.ts";
import { readCommand } from "../queue/metadata/machine.ts";
import { decodeCommand as decodeHomeCommand } from "../queue/groups/commands.ts";
import { decodeCommand, isBatch } from "../queue/partition/commands.ts";
import { kvApp } from "../apps/kv/application.ts";
import { decodeMembership } from "../consensus/raft/membership.ts";
import { EntryKind } from "../consensus/raft/types.ts";
import { describeSessionCommand } from "../consensus/node/sessions.ts";

/** The Raft group of the managers. */
export const MANAGERS_GROUP = "metadata";

/** Longer words are cut. */
const MOST_CHARACTERS = 160;

/** Groups with sessions, by name; all others are partitions of the queue, or homes of groups. */
const groups: Readonly<Record<string, (command: Uint8Array) => string>> = {
  atm: bankApp.describeCommand,
  kv: kvApp.describeCommand,
  [MANAGERS_GROUP]: describeMetadataCommand,
};

/**
 * What an entry of a group's log says; empty where there is nothing to say. `baseOffset`: the offset
 * of a batch's first message, where it is known.
 */
export function describeEntry(
  group: string,
  kind: number,
  data: Uint8Array,
  baseOffset: number | null = null,
): string {
  if (kind === EntryKind.noop || kind === EntryKind.emptied) return "";
  try {
    const text = kind === EntryKind.membership
      ? describeMembership(data)
      : groups[group] !== undefined
      ? describeSessionCommand(data, groups[group])
      : describePartitionCommand(data, baseOffset);
    return text.length > MOST_CHARACTERS ? `${text.slice(0, MOST_CHARACTERS - 3)}...` : text;
  } catch {
    return "not a command of this version";
  }
}

function describeMembership(data: Uint8Array): string {
  const { voters, outgoing, learners, nodes } = decodeMembership(data);
  const named = (ids: readonly string[]) => ids.map((id) => nodes[id]?.name ?? id).join(", ");
  const parts = [`voters ${named(voters)}`];
  if (outgoing.length > 0) parts.push(`leaving ${named(outgoing)}`);
  if (learners.length > 0) parts.push(`learners ${named(learners)}`);
  return parts.join("; ");
}

function describeMetadataCommand(bytes: Uint8Array): string {
  const { name, fields } = readCommand(bytes);
  return withFields(name, fields);
}

function withFields(name: string, fields: object): string {
  const words = Object.entries(fields).map(([field, value]) =>
    `${field} ${JSON.stringify(value, shown)}`
  );
  return [name, ...words].join(", ");
}

function describePartitionCommand(bytes: Uint8Array, baseOffset: number | null): string {
  if (!isBatch(bytes)) return describeHomeCommand(bytes) ?? describePosition(bytes);
  const { count, producerId, producerEpoch, baseSequence, compression } = readBatchHeader(bytes);
  const messages = count === 1 ? "1 message" : `${count} messages`;
  const packed = compression === "none" ? "" : `, ${compression}`;
  if (baseOffset !== null) return `${messages} at offset ${baseOffset}${packed}`;
  if (producerId === NO_PRODUCER) return messages + packed;
  const sequence = `producer ${producerId} epoch ${producerEpoch} from sequence ${baseSequence}`;
  return `${messages}${packed}, ${sequence}`;
}

function describePosition(bytes: Uint8Array): string {
  const { kind, ...fields } = decodeCommand(bytes);
  return withFields(kind, fields);
}

/** Null for a partition's command: no form of these is one of a home's. */
function describeHomeCommand(bytes: Uint8Array): string | null {
  try {
    const { command: { kind, ...fields } } = decodeHomeCommand(bytes);
    if (!("changes" in fields)) return withFields(kind, fields);
    return fields.changes.map(({ groupId, command }) => `${groupId}: ${describePosition(command)}`)
      .join("; ");
  } catch {
    return null;
  }
}

function shown(_: string, value: unknown): unknown {
  if (!(value instanceof Uint8Array)) return value;
  const text = displayText(value);
  return /[\p{Cc}\ufffd]/u.test(text) ? `${value.length} bytes` : text;
}
