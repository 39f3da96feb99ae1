/** This module draws the users of a run, creates them, and keeps their current passwords. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import type { Prng } from "../../../base/prng.ts";
import {
  MIN_ITERATIONS,
  type UserVerifiers,
} from "../../../consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../consensus/net/handshake/scram.ts";
import { addUserMethod, type Grant } from "../../../protocol/mod.ts";
import type { UserPlan } from "./plan.ts";
import type { Session } from "./session.ts";

const EVERYTHING: readonly Grant[] = [{ right: "admin", topics: "*" }];
const REQUEST_TIMEOUT_MS = 5_000;

/** Hashing a password takes milliseconds, and runs use the same few passwords. */
const VERIFIERS = new Map<string, UserVerifiers>();

export function verifiersFor(password: string): UserVerifiers {
  const newSalt = () => utf8(password.padEnd(16));
  return VERIFIERS.getOrInsertComputed(
    password,
    () => verifiersOf(password, newSalt, MIN_ITERATIONS),
  );
}

/** Returns the users of a plan. Most clusters have none. */
export function drawUsers(random: Prng, workloads: readonly string[]): UserPlan[] {
  if (!random.chance(0.25) && !workloads.includes("tenants")) return [];
  return ["root", "alice", "bob"].map((name) => ({ name, grants: EVERYTHING }));
}

export function userOfWorkload(random: Prng, users: readonly UserPlan[]): string {
  return users.length === 0 ? "" : random.pick(users.slice(1, 3)).name;
}

export class Users {
  private readonly passwords = new Map<string, string>();

  constructor(private readonly plans: readonly UserPlan[]) {}

  /** The administrator, or "" in a cluster without users. */
  get administrator(): string {
    return this.plans[0]?.name ?? "";
  }

  /** Returns the password with which new sessions of a user log in. */
  passwordOf(user: string): string {
    return this.passwords.get(user) ?? user;
  }

  setPassword(user: string, password: string): void {
    this.passwords.set(user, password);
  }

  /** Adds all users, through a session that holds the cluster's token. */
  async create(session: Session): Promise<void> {
    for (const { name: user, grants } of this.plans) {
      const request = { requestId: user, user, verifiers: verifiersFor(user), grants };
      const { managers } = session.client;
      await session.retried(() => managers.request(addUserMethod, request, REQUEST_TIMEOUT_MS));
    }
  }
}
