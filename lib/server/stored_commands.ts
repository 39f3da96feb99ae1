/** This module describes log entries as text, for `trilog inspect` and the Raft view. */

import { displayText } from "../base/encoding/bytes.ts";
import { counted } from "../base/text/units.ts";
import {
  NO_PRODUCER,
  readBatchHeader,
  readDetachedHeader,
} from "../protocol/batch/batch_header.ts";
import { bankApp } from "../apps/bank/application.ts";
import { readCommand } from "../manager/metadata/machine.ts";
import { decodeCommand as decodeCoordinatorCommand } from "../coordinator/commands.ts";
import { batchIn, decodeCommand, isBatch } from "../partition/commands.ts";
import { kvApp } from "../apps/kv/application.ts";
import { EntryKind } from "../consensus/raft/types.ts";
import { describeSessionCommand } from "../consensus/node/sessions.ts";
import { decodeRestoreEntry, decodeStoreEntry } from "../apps/kv/partition_machine.ts";
import { describeMembership } from "../consensus/node/membership_text.ts";
import { APP_GROUP, describeCommand } from "../apps/library/commands.ts";

/** The managers' Raft group id. */
export const MANAGERS_GROUP = "metadata";

/** The length at which a description is truncated. */
const MAX_CHARACTERS = 160;

/**
 * The command formatters of the Raft groups that use sessions. All other groups are topic
 * partitions or coordinator partitions.
 */
const commandFormatters: Readonly<Record<string, (command: Uint8Array) => string>> = {
  atm: bankApp.describeCommand,
  kv: kvApp.describeCommand,
  [APP_GROUP]: describeCommand,
  [MANAGERS_GROUP]: describeMetadataCommand,
};

/**
 * Describes a log entry, or returns "" if it has no content. `baseOffset` is the offset of a
 * batch's first message, if it is known.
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
      : commandFormatters[group] !== undefined
      ? describeSessionCommand(data, commandFormatters[group])
      : describePartitionCommand(data, baseOffset);
    return text.length > MAX_CHARACTERS ? `${text.slice(0, MAX_CHARACTERS - 3)}...` : text;
  } catch {
    return "not a command of this version";
  }
}

function describeMetadataCommand(bytes: Uint8Array): string {
  const { name, fields } = readCommand(bytes);
  return withFields(name, fields);
}

function withFields(name: string, fields: object): string {
  const parts = Object.entries(fields).map(([field, value]) =>
    `${field} ${JSON.stringify(value, displayReplacer)}`
  );
  return [name, ...parts].join(", ");
}

function describePartitionCommand(bytes: Uint8Array, baseOffset: number | null): string {
  const storeCommands = isBatch(bytes) ? null : decodeStoreEntry(bytes);
  if (storeCommands !== null) return storeCommands.map(kvApp.describeCommand).join("; ");
  const step = isBatch(bytes) ? null : decodeRestoreEntry(bytes);
  if (step?.op === "load") return `restore ${counted(step.entries.length, "key")}`;
  if (step !== null) return withFields("restore", step);
  if (!isBatch(bytes)) {
    return describeCoordinatorCommand(bytes) ?? describeOffsetCommand(bytes, baseOffset);
  }
  const { count, producerId, producerEpoch, baseSequence, compression } = readBatchHeader(bytes);
  const messages = count === 1 ? "1 message" : `${count} messages`;
  const compressionSuffix = compression === "none" ? "" : `, ${compression}`;
  if (baseOffset !== null) return `${messages} at offset ${baseOffset}${compressionSuffix}`;
  if (producerId === NO_PRODUCER) return messages + compressionSuffix;
  const sequence = `producer ${producerId} epoch ${producerEpoch} from sequence ${baseSequence}`;
  return `${messages}${compressionSuffix}, ${sequence}`;
}

function describeOffsetCommand(bytes: Uint8Array, baseOffset: number | null = null): string {
  const command = decodeCommand(bytes);
  if (command.kind === "piece") {
    return `piece ${command.number + 1} of a large batch, ${command.bytes.length} bytes`;
  }
  if (command.kind === "append_resumed") {
    return `resume with ${describePartitionCommand(command.batch, null)}`;
  }
  if (command.kind === "append_new_ids") {
    const origin = command.idHashes.length > 0 ? "with job ids" : "from separate requests";
    return `${origin}: ${describePartitionCommand(command.batch, baseOffset)}`;
  }
  if (command.kind === "append_outbox") {
    const source = `batch ${command.number} from the outbox of coordinator ${command.coordinator}`;
    return `${source}: ${describePartitionCommand(command.batch, null)}`;
  }
  if (command.kind === "large_batch") {
    const { count, sizeBytes } = readDetachedHeader(batchIn(command.entry));
    const messages = count === 1 ? "1 message" : `${count} messages`;
    return `end of a large batch: ${messages}, ${sizeBytes} bytes in the ${command.pieces} preceding entries`;
  }
  const { kind, ...fields } = command;
  return withFields(kind, fields);
}

/**
 * Describes a coordinator command. Returns null for a partition command, whose encodings never
 * overlap with these.
 */
function describeCoordinatorCommand(bytes: Uint8Array): string | null {
  try {
    const { command: { kind, ...fields } } = decodeCoordinatorCommand(bytes);
    if (!("changes" in fields)) return withFields(kind, fields);
    return fields.changes.map(({ raftGroupId, command }) =>
      `${raftGroupId}: ${describeOffsetCommand(command)}`
    )
      .join("; ");
  } catch {
    return null;
  }
}

function displayReplacer(_: string, value: unknown): unknown {
  if (!(value instanceof Uint8Array)) return value;
  const text = displayText(value);
  return /[\p{Cc}\ufffd]/u.test(text) ? `${value.length} bytes` : text;
}
