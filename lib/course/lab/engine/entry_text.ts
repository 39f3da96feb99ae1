/** This module formats log entries as short texts for the lab's page. */

import { textOf } from "../../../base/encoding/bytes.ts";
import { bankApp } from "../../../apps/bank/application.ts";
import { kvApp } from "../../../apps/kv/application.ts";
import type { AnyApplication } from "../../../apps/replicated_app/application.ts";
import { describeSessionCommand } from "../../../consensus/node/sessions.ts";
import { decodeMembership } from "../../../consensus/raft/membership.ts";
import { type Entry, EntryKind } from "../../../consensus/raft/types.ts";
import { readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { decodeCommand, isBatch } from "../../../partition/commands.ts";
import type { NameOf } from "./message_text.ts";
import type { LabSystem } from "./run_plan.ts";

export function entryText(system: LabSystem, { kind, data }: Entry, nameOf: NameOf): string {
  if (kind === EntryKind.noop) return "new leader";
  if (kind === EntryKind.emptied) return "emptied";
  if (kind === EntryKind.membership) {
    const { voters, outgoing } = decodeMembership(data);
    const names = (ids: readonly string[]) => ids.map(nameOf).join(" ");
    return outgoing.length === 0
      ? `members ${names(voters)}`
      : `from ${names(outgoing)} to ${names(voters)}`;
  }
  switch (system) {
    case "log":
      return textOf(data);
    case "atm":
      return applicationText(data, bankApp);
    case "kv":
      return applicationText(data, kvApp);
    case "queue":
      return partitionText(data);
  }
}

/**
 * Describes an application command. The text shows the request id, which is the same for a retry,
 * instead of the session that a node assigned.
 */
function applicationText(data: Uint8Array, application: AnyApplication): string {
  const describe = (command: Uint8Array) => {
    const id = application.decodeCommand(command)?.requestId;
    return application.describeCommand(command) + (typeof id === "string" ? `, id ${id}` : "");
  };
  return describeSessionCommand(data, describe).replace(/ \(session \d+, request \d+\)$/, "");
}

function partitionText(data: Uint8Array): string {
  if (!isBatch(data)) return decodeCommand(data).kind;
  const { count } = readBatchHeader(data);
  return count === 1 ? "1 message" : `batch of ${count} messages`;
}
