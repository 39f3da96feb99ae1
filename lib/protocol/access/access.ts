/**
 * This module holds a server's copy of the cluster's users and checks their permissions. Managers,
 * brokers, the HTTP API and the Kafka gateway all use it.
 *
 * - `access.authorize(principal, "produce", topic)` throws if the permission is missing.
 * - `access.find(name)` returns the password verifiers of a user, for any kind of login.
 *
 * A cluster without users is open to every client that can reach it. Once it has a user, it serves
 * only clients that log in, its own servers, and holders of its token.
 */

import { charactersOf, displayText } from "../../base/encoding/bytes.ts";
import { visible } from "../../base/text/visible.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  MIN_ITERATIONS,
  type Principal,
  type UserDirectory,
  type UserVerifiers,
} from "../../consensus/net/handshake/credentials.ts";
import {
  type Grant,
  isKeyGrant,
  KEY_GRANT_PREFIX,
  type Permission,
  type UserRecord,
} from "../users.ts";
import { ANY_TOPIC, CLUSTER, grantsAllow } from "../grant_matching.ts";
import { type OpenPoll, PollSignal, type PollSignalOptions } from "./poll_signal.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { topicNoun } from "../nouns.ts";

export type { Permission, Principal };
export { ANY_TOPIC, CLUSTER };

export class Access implements UserDirectory {
  private users: ReadonlyMap<string, UserRecord> | null;
  private loadedVersion = 0;
  private legacyHashFraction = 0;
  private readonly polls = new Set<OpenPoll>();
  /**
   * The component that updates this copy of the users replaces this function. See
   * `UserDirectory.current`.
   */
  isCurrent: () => boolean = () => true;

  /**
   * `knownEmpty` is true if the cluster is known to have no users, and false if the users are not
   * loaded yet.
   */
  constructor(knownEmpty: boolean) {
    this.users = knownEmpty ? new Map() : null;
  }

  /** The version of the loaded users, or 0 if none have been loaded. */
  get version(): number {
    return this.loadedVersion;
  }

  /** The loaded users. */
  list(): UserRecord[] {
    return [...this.users?.values() ?? []];
  }

  /** Replaces the loaded users, unless those are newer. They come from several servers. */
  setUsers(version: number, users: Iterable<UserRecord>): void {
    if (version < this.loadedVersion) return;
    this.loadedVersion = version;
    this.users = new Map([...users].map((user) => [user.name, user]));
    const hasLegacyHash = ({ verifiers }: UserRecord) =>
      verifiers["sha-256"].iterations === MIN_ITERATIONS;
    const legacyUsers = [...this.users.values()].filter(hasLegacyHash);
    this.legacyHashFraction = legacyUsers.length / Math.max(1, this.users.size);
    for (const { poll } of [...this.polls]) poll?.check();
  }

  /** Returns the signal for a long poll, whose permission is checked at every change of the users. */
  watch(options: PollSignalOptions): PollSignal {
    return new PollSignal(options, this.polls);
  }

  get ready(): boolean {
    return this.users !== null;
  }

  get current(): boolean {
    return this.isCurrent();
  }

  /** Whether clients must log in. This is also true until the users have been loaded. */
  get required(): boolean {
    return this.users === null || this.users.size > 0;
  }

  get legacyFraction(): number {
    return this.legacyHashFraction;
  }

  find(name: string): UserVerifiers | null {
    return this.users?.get(name)?.verifiers ?? null;
  }

  /** Returns the caller's user record, or null if the caller is not a user or was removed. */
  userOf(principal: Principal): UserRecord | null {
    return principal.kind === "user" ? this.users?.get(principal.name) ?? null : null;
  }

  /** Returns the grants of a user, or an empty list if the user does not exist. */
  grantsOf(name: string): readonly Grant[] {
    return this.users?.get(name)?.grants ?? [];
  }

  /** Returns whether a caller has a permission for a topic, or for the {@link CLUSTER}. */
  allows(principal: Principal, permission: Permission, topic: string): boolean {
    if (principal.kind === "peer" || principal.kind === "client") return true;
    if (principal.kind === "anonymous") return !this.required;
    return grantsAllow(this.grantsOf(principal.name), permission, topic);
  }

  /** Throws like {@link authorize} unless the caller has the permission for at least one topic. */
  authorizeAnyTopic(principal: Principal, permission: Permission): void {
    this.authorize(principal, permission, ANY_TOPIC);
  }

  /**
   * Returns whether the metrics for a caller may hold texts of jobs. A server asks on behalf of anyone
   * who has logged in, so it gets them only while the cluster has no users.
   */
  maySeeJobsInMetrics(principal: Principal): boolean {
    return principal.kind === "user" ? this.allows(principal, "inspect", CLUSTER) : !this.required;
  }

  /**
   * Returns whether a caller may read the Raft log of a topic's partitions. {@link CLUSTER} selects
   * the managers' log, which contains the names and permissions of users.
   */
  mayReadLog(principal: Principal, topic: string): boolean {
    return this.allows(principal, topic === CLUSTER ? "admin" : "consume", topic);
  }

  /**
   * Checks a permission. Throws `not_authorized` if the user lacks it, `unauthorized` if the caller
   * must log in first, and `unavailable` if this server has not loaded the users yet.
   */
  authorize(principal: Principal, permission: Permission, topic: string): void {
    if (this.allows(principal, permission, topic)) return;
    const isTopic = topic !== CLUSTER && topic !== ANY_TOPIC;
    const object = isTopic ? topicNoun(topic) : topic === CLUSTER ? "all topics" : topic;
    const isClusterAdmin = permission === "admin" && topic === CLUSTER;
    const operation = isClusterAdmin
      ? "administer the cluster"
      : sentence`${verbs[permission]} ${object}`;
    const sufficient = permission === "inspect" ? "inspect or consume" : permission;
    this.refuse(principal, operation, `the ${sufficient} permission for ${topic}`);
  }

  /** Checks a permission for one key of the store. Throws like {@link authorize}. */
  authorizeKey(principal: Principal, permission: Permission, key: Uint8Array): void {
    this.authorizeKeys(principal, permission, key, false);
  }

  /** Checks a permission for all keys that start with `prefix`. Throws like {@link authorize}. */
  authorizePrefix(principal: Principal, permission: Permission, prefix: Uint8Array): void {
    this.authorizeKeys(principal, permission, prefix, true);
  }

  /** Throws like {@link authorize} unless the caller has some permission for some key. */
  authorizeAnyKey(principal: Principal): void {
    if (this.allows(principal, "admin", CLUSTER)) return;
    if (this.userOf(principal)?.grants.some(isKeyGrant)) return;
    this.refuse(principal, "use the key-value store", "a permission for keys, such as kv:app/*");
  }

  private authorizeKeys(
    principal: Principal,
    permission: Permission,
    key: Uint8Array,
    isPrefix: boolean,
  ): void {
    if (this.allows(principal, "admin", CLUSTER)) return;
    const name = KEY_GRANT_PREFIX + charactersOf(key);
    const isAllowed = this.userOf(principal)?.grants.some(({ right, topics }) =>
      (right === permission || right === "admin") && isKeyGrant({ topics }) &&
      (topics.endsWith("*") ? name.startsWith(topics.slice(0, -1)) : !isPrefix && name === topics)
    );
    if (isAllowed) return;
    const keys = visible(displayText(key) + (isPrefix ? "*" : ""));
    const operation = `${permission === "consume" ? "read" : "write"} ${keys}`;
    const pattern = KEY_GRANT_PREFIX + keys.slice(1).replace(/"(\.{3})?$/, "$1");
    this.refuse(principal, operation, `the ${permission} permission for ${pattern}`);
  }

  private refuse(principal: Principal, operation: Text, missing: string): never {
    if (this.users === null) {
      const reason = "this server has not received the list of users yet";
      throw new TrilogError("unavailable", sentence`Cannot ${operation}: ${reason}`);
    }
    if (principal.kind !== "user") {
      throw new TrilogError(
        "unauthorized",
        sentence`Cannot ${operation}: the cluster requires authentication. Log in as a user`,
      );
    }
    const reason = `user ${principal.name} lacks ${missing}`;
    throw new TrilogError("not_authorized", sentence`Cannot ${operation}: ${reason}`);
  }
}

const verbs: Readonly<Record<Permission, string>> = {
  produce: "produce to",
  inspect: "inspect",
  consume: "consume",
  admin: "administer",
};

/** Returns the name under which a caller appears in the audit log. */
export function principalName(principal: Principal): string {
  return principal.kind === "user" ? principal.name : principal.kind;
}
