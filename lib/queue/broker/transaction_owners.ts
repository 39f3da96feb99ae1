/**
 * The owners of transactional ids. An id belongs to the first user that uses it, until that user is
 * removed. Then the next user that initializes a producer with the id becomes its owner.
 *
 * From feature level 3 on, an owner is stored as `NAME:CREATION_TIME`, so that a new user does not
 * inherit the transactions of a removed user of the same name. Before that it is stored as `NAME`.
 */

import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { type Access, CLUSTER, type Principal } from "../access/access.ts";
import type { Client } from "../client/client.ts";
import { encodeCommand } from "../groups/commands.ts";
import { listUsersMethod, type UserRecord } from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";

type User = Pick<UserRecord, "name" | "createdAtMs">;

const LIST_USERS_MS = 2_500;

export class TransactionOwners {
  constructor(private readonly access: Access, private readonly queue: Pick<Client, "managers">) {}

  /** Whether a caller may use an id. Administrators of the cluster may use all. */
  isOwn(home: ServedPartition, id: string, principal: Principal): boolean {
    const owner = ownerOf(home, id);
    const user = this.access.userOf(principal);
    if (owner === "" || (user !== null && isOwner(user, owner))) return true;
    return this.access.allows(principal, "admin", CLUSTER);
  }

  /** Throws `not_authorized` unless {@link isOwn} holds. */
  requireOwn(home: ServedPartition, id: string, principal: Principal): void {
    if (this.isOwn(home, id, principal)) return;
    const state = "it is another user's; take another one";
    throw new TrilogError("not_authorized", `Cannot use transactional id ${id}: ${state}`);
  }

  /**
   * Runs `initialize` for the owner of an id, or for a caller that becomes its owner. Its parameter is
   * the owner to store with a new id.
   */
  async asOwner<T>(
    home: ServedPartition,
    id: string,
    principal: Principal,
    initialize: (owner: string) => Promise<T>,
  ): Promise<T> {
    const user = this.access.userOf(principal);
    const previous = ownerOf(home, id);
    if (user !== null && await this.isRemoved(previous)) await transfer(home, id, previous, user);
    this.requireOwn(home, id, principal);
    if (user === null) return await initialize("");
    const hasLevel = () => home.replica.level >= THIRD_LEVEL;
    const result = await initialize(hasLevel() ? labelOf(user) : user.name);
    // A partition's level rises with a write, which may have been the one above.
    if (hasLevel() && ownerOf(home, id) === user.name) await transfer(home, id, user.name, user);
    return result;
  }

  /** The managers confirm a removal, because this broker may not have heard of a new user yet. */
  private async isRemoved(owner: string): Promise<boolean> {
    if (owner === "") return false;
    const known = this.access.userOf({ kind: "user", name: owner.split(":")[0] });
    if (known !== null && isOwner(known, owner)) return false;
    const request = { consistency: "linearizable" } as const;
    const { users } = await this.queue.managers.request(listUsersMethod, request, LIST_USERS_MS);
    return !users.some((user) => isOwner(user, owner));
  }
}

/** The result is empty if the id is unknown, or if no user has used it. */
function ownerOf({ home }: ServedPartition, id: string): string {
  return home!.transactions.get(id)?.user ?? "";
}

function labelOf({ name, createdAtMs }: User): string {
  return `${name}:${createdAtMs}`;
}

function isOwner(user: User, owner: string): boolean {
  return owner === user.name || owner === labelOf(user);
}

/** Below feature level 3 every build ignores the command, and the id keeps its owner. */
async function transfer({ replica }: ServedPartition, id: string, previous: string, user: User) {
  const command = { kind: "transfer_transactional_id", id, previous, user: labelOf(user) } as const;
  const { term } = replica.raft;
  const { id: entry } = await replica.propose(encodeCommand(command, term));
  if (entry.term === term) return;
  const state = "another broker is its coordinator now";
  throw new TrilogError("not_leader", `Cannot use transactional id ${id}: ${state}`);
}
