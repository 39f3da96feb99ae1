/**
 * This module compares users with the stored owners of transactional ids.
 *
 * An owner is stored as `NAME:CREATION_TIME`, so that a new user does not inherit the transactions
 * of a removed user of the same name. Data from below feature level 3 holds only `NAME`.
 */

import type { UserRecord } from "../users.ts";
import { type Access, CLUSTER, type Principal } from "./access.ts";

type User = Pick<UserRecord, "name" | "createdAtMs">;

export function storedOwnerOf({ name, createdAtMs }: User): string {
  return `${name}:${createdAtMs}`;
}

export function isOwner(user: User, owner: string): boolean {
  return owner === user.name || owner === storedOwnerOf(user);
}

/** An empty `owner` means that no user has used the id. Cluster administrators may use all ids. */
export function mayActAs(access: Access, principal: Principal, owner: string): boolean {
  const user = access.userOf(principal);
  if (owner === "" || (user !== null && isOwner(user, owner))) return true;
  return access.allows(principal, "admin", CLUSTER);
}
