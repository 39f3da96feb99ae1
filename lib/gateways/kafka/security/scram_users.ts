/**
 * This module handles DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554). They
 * manage the same users as `trilog user`.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { isValidName, NAME_RULE } from "../../../base/limits.ts";
import {
  MIN_ITERATIONS,
  type UserVerifiers,
  type Verifier,
} from "../../../consensus/net/handshake/credentials.ts";
import { hmac } from "../../../consensus/net/handshake/keys.ts";
import {
  disabledVerifier,
  isDisabledVerifier,
  MAX_ITERATIONS,
  SALT_BYTES,
  saltedVerifier,
  type ScramHash,
} from "../../../consensus/net/handshake/scram.ts";
import {
  addUserMethod,
  removeUserMethod,
  setPasswordMethod,
  userDirectoryMethod,
  type UserRecord,
} from "../../../protocol/users.ts";
import {
  CHANGE_TIMEOUT_MS,
  duplicatesIn,
  type Outcome,
  outcomeAndResultOf,
  outcomeOf,
} from "../outcomes.ts";
import type { Handlers, KafkaPeer } from "../dispatcher.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { mapInSlices } from "../time_slicing.ts";

const mechanisms: readonly { readonly number: number; readonly hash: ScramHash }[] = [
  { number: 1, hash: "sha-256" },
  { number: 2, hash: "sha-512" },
];

type Changes = KafkaRequest<"AlterUserScramCredentials">;

/**
 * Fetches all users on behalf of the client. The managers refuse the request unless the client may
 * administer the cluster.
 */
async function usersOf({ managers }: KafkaPeer): Promise<Map<string, UserRecord>> {
  const request = { knownVersion: 0, maxWaitMs: 0 };
  const { users } = await managers.request(userDirectoryMethod, request, CHANGE_TIMEOUT_MS);
  return new Map(users?.map((user) => [user.name, user]));
}

export function scramUserHandlers({ newRequestId, clock }: KafkaHost): Handlers {
  const alter = async (peer: KafkaPeer, user: string, changes: Changes) => {
    const existing = (await usersOf(peer)).get(user);
    requireValidChanges(user, changes);
    const newSalt = () => hmac(utf8(newRequestId()), utf8(user)).slice(0, SALT_BYTES);
    const verifiers = changedVerifiers(user, existing?.verifiers ?? null, changes, newSalt);
    const request = { requestId: newRequestId(), user };
    if (verifiers === null) {
      await peer.managers.request(removeUserMethod, request, CHANGE_TIMEOUT_MS);
    } else if (existing === undefined) {
      const added = { ...request, verifiers, grants: [] };
      await peer.managers.request(addUserMethod, added, CHANGE_TIMEOUT_MS);
    } else {await peer.managers.request(
        setPasswordMethod,
        { ...request, verifiers },
        CHANGE_TIMEOUT_MS,
      );}
  };
  return {
    async DescribeUserScramCredentials({ users: requested }, { peer }) {
      const [outcome, results] = await outcomeAndResultOf(async () => {
        const users = await usersOf(peer);
        const names = requested === null || requested.length === 0
          ? [...users.keys()]
          : requested.map(({ name }) => name);
        const duplicates = duplicatesIn(names);
        return [...new Set(names)].map((user) => {
          if (duplicates.has(user)) {
            return { user, errorCode: kafkaError.duplicateResource, credentialInfos: [] };
          }
          const infos = credentialInfosOf(users.get(user)?.verifiers);
          const errorCode = infos.length > 0 ? kafkaError.none : kafkaError.resourceNotFound;
          return { user, errorCode, credentialInfos: infos };
        });
      }, []);
      return { ...withClusterAuthError(outcome), results };
    },
    async AlterUserScramCredentials(changes, { peer }) {
      const names = [...changes.deletions, ...changes.upsertions].map(({ name }) => name);
      const users = [...new Set(names)];
      const resultOf = async (user: string) => ({
        user,
        ...withClusterAuthError(await outcomeOf(() => alter(peer, user, changes))),
      });
      // A change of the client's own password ends its login, so it comes last.
      const { principal } = peer.login;
      const ownAt = principal?.kind === "user" ? users.indexOf(principal.name) : -1;
      const results = await mapInSlices(clock, users.filter((_, at) => at !== ownAt), resultOf);
      if (ownAt >= 0) results.splice(ownAt, 0, await resultOf(users[ownAt]));
      return { results };
    },
  };
}

/**
 * Replaces a topic authorization error with a cluster authorization error, because managing users
 * requires a permission for the cluster.
 */
export function withClusterAuthError(outcome: Outcome): Outcome {
  const isTopicAuthError = outcome.errorCode === kafkaError.topicAuthorizationFailed;
  return isTopicAuthError
    ? { ...outcome, errorCode: kafkaError.clusterAuthorizationFailed }
    : outcome;
}

function requireValidChanges(user: string, { deletions, upsertions }: Changes): void {
  const refuse = (code: KafkaRefusal["kafkaCode"], reason: string) =>
    new KafkaRefusal(code, `Cannot change the credentials of a user: ${reason}`);
  if (!isValidName(user)) throw refuse(kafkaError.unacceptableCredential, NAME_RULE);
  const changed = [...deletions, ...upsertions].filter(({ name }) => name === user)
    .map(({ mechanism }) => mechanism);
  if (!changed.every((mechanism) => mechanisms.some(({ number }) => number === mechanism))) {
    throw refuse(kafkaError.unsupportedSaslMechanism, "the mechanism is unknown");
  }
  if (duplicatesIn(changed).size > 0) {
    throw refuse(kafkaError.duplicateResource, "a credential is listed twice");
  }
}

function credentialInfosOf(verifiers: UserVerifiers | undefined) {
  if (verifiers === undefined) return [];
  return mechanisms.filter(({ hash }) => !isDisabledVerifier(verifiers[hash]))
    .map(({ number: mechanism, hash }) => ({ mechanism, iterations: verifiers[hash].iterations }));
}

/**
 * Returns a user's verifiers (the stored SCRAM credentials) after the changes, or null if none
 * remains.
 */
function changedVerifiers(
  user: string,
  current: UserVerifiers | null,
  { deletions, upsertions }: Changes,
  newSalt: () => Uint8Array,
): UserVerifiers | null {
  const verifier = (hash: ScramHash, number: number): Verifier => {
    const matchesCredential = (change: { readonly name: string; readonly mechanism: number }) =>
      change.name === user && change.mechanism === number;
    const upsertion = upsertions.find(matchesCredential);
    if (upsertion !== undefined) {
      const { iterations, salt, saltedPassword } = upsertion;
      const isValid = iterations >= MIN_ITERATIONS && iterations <= MAX_ITERATIONS &&
        salt.length >= SALT_BYTES;
      if (isValid) return saltedVerifier(hash, saltedPassword.slice(), salt.slice(), iterations);
      const reason =
        `a credential needs ${MIN_ITERATIONS} to ${MAX_ITERATIONS} iterations and a salt ` +
        `of at least ${SALT_BYTES} bytes`;
      const message = `Cannot change password of user ${user}: ${reason}`;
      throw new KafkaRefusal(kafkaError.unacceptableCredential, message);
    }
    const unchanged = current?.[hash] ?? disabledVerifier(hash, newSalt());
    if (!deletions.some(matchesCredential)) return unchanged;
    if (!isDisabledVerifier(unchanged)) return disabledVerifier(hash, newSalt());
    const message =
      `Cannot delete a credential of user ${user}: the user has none for that mechanism`;
    throw new KafkaRefusal(kafkaError.resourceNotFound, message);
  };
  const [sha256Verifier, sha512Verifier] = mechanisms.map(({ hash, number }) =>
    verifier(hash, number)
  );
  if (isDisabledVerifier(sha256Verifier) && isDisabledVerifier(sha512Verifier)) {
    if (current !== null) return null;
    throw new TrilogError("no_such_user", `Cannot change user ${user}: the user does not exist`);
  }
  return { "sha-256": sha256Verifier, "sha-512": sha512Verifier };
}
