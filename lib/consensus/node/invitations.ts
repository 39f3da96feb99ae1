/**
 * This module stores the invitations of a Raft group. An invitation allows a node with a given name
 * and address to join. Invitations are replicated together with the sessions, so every later leader
 * has them.
 *
 * An invitation is valid for ten minutes. After that it is kept as a record of the command that
 * created it. The record lists the identities that the command replaces, which lets the leader
 * distinguish a retry of that command from a new replacement.
 */

import {
  binary,
  type Decoded,
  list,
  name,
  nullable,
  record,
  token,
  whole,
} from "../../base/encoding/codec.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";

/** The time for which an invitation is valid. */
const INVITATION_MS = 10 * 60_000;
/** The number of records that are kept. The oldest is evicted first. */
const MAX_RECORDS = 64;

const fields = {
  name,
  address: token,
  /**
   * The name of the member that the invited node replaces, or null if the node is an additional
   * member.
   */
  replaces: nullable(name),
  /** The identities of the replaced member at the time of the command. */
  replaced: list(token),
};
const inviteCodec = record(fields);
export type InviteFields = Decoded<typeof inviteCodec>;

/** `untilMs` is the expiry in milliseconds since 1970, by the clock that timestamps log entries. */
const recordsCodec = list(record({ ...fields, untilMs: whole }));
type Invitation = Decoded<typeof recordsCodec>[number];

/**
 * The content of a session command that creates an invitation, or revokes it if `invite` is null.
 */
const changeCodec = record({ name, invite: nullable(binary) });

export function inviteContent(invite: InviteFields): Uint8Array {
  const packed = pack(inviteCodec.encode(invite));
  return pack(changeCodec.encode({ name: invite.name, invite: packed }));
}

export function revokeContent(name: string): Uint8Array {
  return pack(changeCodec.encode({ name, invite: null }));
}

export class Invitations {
  /** The records by name, oldest first. */
  private records = new Map<string, Invitation>();

  /** Returns the record for `name`, even if it has expired. */
  get(name: string): Invitation | undefined {
    return this.records.get(name);
  }

  /**
   * Returns the invitation for `name` if it is valid until at least `marginMs` after `nowMs`, which
   * is in milliseconds since 1970.
   */
  valid(name: string, nowMs: number, marginMs: number = 0): Invitation | undefined {
    const found = this.records.get(name);
    return found !== undefined && nowMs + marginMs < found.untilMs ? found : undefined;
  }

  /** Applies the content of a command whose timestamp is `timeMs`. Throws `malformed`. */
  apply(content: Uint8Array, timeMs: number): void {
    const { name, invite } = changeCodec.decode(unpack(content), "invitation");
    this.records.delete(name);
    if (invite === null) return;
    const decoded = inviteCodec.decode(unpack(invite), "invitation");
    this.records.set(name, { ...decoded, untilMs: timeMs + INVITATION_MS });
    if (this.records.size > MAX_RECORDS) {
      const [oldest] = this.records.keys();
      this.records.delete(oldest);
    }
  }

  snapshot(): Uint8Array {
    return pack(recordsCodec.encode([...this.records.values()]));
  }

  restore(snapshot: Uint8Array): void {
    const records = recordsCodec.decode(unpack(snapshot), "invitations");
    this.records = new Map(records.map((invitation) => [invitation.name, invitation]));
  }

  clear(): void {
    this.records.clear();
  }
}
