/** This module defines the commands in the log of a library's node. ./DESIGN.md has the format. */

import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { describeMembership } from "../../consensus/node/membership_text.ts";
import { describeSessionCommand } from "../../consensus/node/sessions.ts";
import { EntryKind } from "../../consensus/raft/types.ts";

/** The Raft group of every node of the library. */
export const APP_GROUP = "app";

/**
 * `version` is the highest one that the proposer's machine knew. Without a text, the command raises the
 * cluster to that version.
 */
export type StoredCommand = readonly [version: number, text: string | null, id: string | null];

export function encodeCommand(...command: StoredCommand): Uint8Array {
  return pack(command);
}

export function decodeCommand(bytes: Uint8Array): StoredCommand {
  return unpack(bytes) as StoredCommand;
}

export function describeCommand(bytes: Uint8Array): string {
  const [version, text, id] = decodeCommand(bytes);
  if (text === null) return `upgrade to version ${version}`;
  return id === null ? text : `${text} with id ${JSON.stringify(id)}`;
}

const MAX_SHOWN_LENGTH = 160;

/** Describes an entry for the Raft page. */
export function describeEntry(kind: number, data: Uint8Array): string {
  if (kind === EntryKind.membership) return describeMembership(data);
  if (kind !== EntryKind.command) return "";
  const text = describeSessionCommand(data, describeCommand);
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}...` : text;
}
