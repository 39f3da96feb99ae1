/**
 * The users of a cluster, as one server has them, and the check of their rights.
 * Managers, brokers, the HTTP API and the Kafka protocol all judge by this one file.
 *
 * - `access.authorize(principal, "produce", topic)` throws where a right is missing.
 * - `access.find(name)` gives the verifiers of a user's password, for logins of any kind.
 *
 * A cluster without users is open to every client that reaches it. With the first user, only
 * clients that log in are served, besides servers of the cluster and holders of its token.
 */

import { TrilogError } from "../../base/errors.ts";
import {
  LEAST_ITERATIONS,
  type Principal,
  type UserDirectory,
  type UserVerifiers,
} from "../../consensus/net/credentials.ts";
import type { Grant, Right, UserRecord } from "../protocol/users.ts";
import { HOMES_TOPIC } from "../protocol/work.ts";

export type { Principal, Right };

/** The whole cluster, where a right is checked; no topic has this name. */
export const CLUSTER = "*";
/** Stands for a topic in a check that a grant for any one topic satisfies. */
export const ANY_TOPIC = "any topic";

export class Access implements UserDirectory {
  private users: ReadonlyMap<string, UserRecord> | null;
  private present = 0;
  private share = 0;
  /** Set by what keeps this copy up to date; see `UserDirectory.current`. */
  isCurrent: () => boolean = () => true;

  /** `known`: whether there are no users, rather than none that are known yet. */
  constructor(known: boolean) {
    this.users = known ? new Map() : null;
  }

  /** Version of the users that are known; 0: none yet. */
  get version(): number {
    return this.present;
  }

  /** Replaces the users that are known. */
  take(version: number, users: Iterable<UserRecord>): void {
    this.present = version;
    this.users = new Map([...users].map((user) => [user.name, user]));
    const isOlder = ({ verifiers }: UserRecord) =>
      verifiers["sha-256"].iterations === LEAST_ITERATIONS;
    const older = [...this.users.values()].filter(isOlder);
    this.share = older.length / Math.max(1, this.users.size);
  }

  get ready(): boolean {
    return this.users !== null;
  }

  get current(): boolean {
    return this.isCurrent();
  }

  /** Whether clients have to log in. Where the users are not known yet, they have to. */
  get required(): boolean {
    return this.users === null || this.users.size > 0;
  }

  get olderShare(): number {
    return this.share;
  }

  find(name: string): UserVerifiers | null {
    return this.users?.get(name)?.verifiers ?? null;
  }

  /** The user that a caller is; null for other kinds of callers and for a removed user. */
  userOf(principal: Principal): UserRecord | null {
    return principal.kind === "user" ? this.users?.get(principal.name) ?? null : null;
  }

  /** Rights of a user; none where there is no such user. */
  grantsOf(name: string): readonly Grant[] {
    return this.users?.get(name)?.grants ?? [];
  }

  /** Whether a caller has a right for a topic, or for the {@link CLUSTER}. */
  allows(principal: Principal, right: Right, topic: string): boolean {
    if (principal.kind === "peer" || principal.kind === "client") return true;
    if (principal.kind === "anonymous") return !this.required;
    return this.grantsOf(principal.name).some((grant) =>
      (grant.right === right || grant.right === "admin") && covers(grant.topics, topic)
    );
  }

  /** Throws like {@link authorize} where the caller has the right for no topic. */
  authorizeSomewhere(principal: Principal, right: Right): void {
    this.authorize(principal, right, ANY_TOPIC);
  }

  /**
   * Whether a caller may read the entries of a log: that of a topic's partition, or with
   * {@link CLUSTER} that of the managers, which names users and their rights.
   */
  mayReadLog(principal: Principal, topic: string): boolean {
    return this.allows(principal, topic === CLUSTER ? "admin" : "consume", topic);
  }

  /**
   * Throws `not_authorized` where a user lacks the right, which the message names; `unauthorized`
   * where the caller has to log in; `unavailable` where the users are not known here yet.
   */
  authorize(principal: Principal, right: Right, topic: string): void {
    if (this.allows(principal, right, topic)) return;
    const isTopic = topic !== CLUSTER && topic !== ANY_TOPIC;
    const object = isTopic ? `topic ${topic}` : topic === CLUSTER ? "all topics" : topic;
    const isWhole = right === "admin" && topic === CLUSTER;
    const act = isWhole ? "administer the cluster" : `${verbs[right]} ${object}`;
    if (this.users === null) {
      const state = "this server has not heard yet which users there are";
      throw new TrilogError("unavailable", `Cannot ${act}: ${state}`);
    }
    if (principal.kind !== "user") {
      throw new TrilogError("unauthorized", `Cannot ${act}: the cluster has users, log in as one`);
    }
    const state = `user ${principal.name} has no right ${right} for ${topic}`;
    throw new TrilogError("not_authorized", `Cannot ${act}: ${state}`);
  }
}

const verbs: Readonly<Record<Right, string>> = {
  produce: "produce to",
  consume: "consume",
  admin: "administer",
};

function covers(pattern: string, topic: string): boolean {
  if (topic === ANY_TOPIC || pattern === CLUSTER) return true;
  // The internal topic holds the groups of all users; a prefix such as `t*` does not mean it.
  if (topic === HOMES_TOPIC) return pattern === topic;
  return pattern.endsWith("*") ? topic.startsWith(pattern.slice(0, -1)) : pattern === topic;
}

/** The name of a caller in audit logs. */
export function nameOf(principal: Principal): string {
  return principal.kind === "user" ? principal.name : principal.kind;
}
