/** Users and their passwords for Kafka's tools: those of `trilog user`. */

import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  LEAST_ITERATIONS,
  type UserVerifiers,
  type Verifier,
} from "../../consensus/net/credentials.ts";
import { hmac } from "../../consensus/net/keys.ts";
import {
  closedVerifier,
  isClosed,
  MOST_ITERATIONS,
  SALT_BYTES,
  saltedVerifier,
  type ScramHash,
} from "../../consensus/net/scram.ts";
import {
  addUserMethod,
  removeUserMethod,
  setPasswordMethod,
  userDirectoryMethod,
  type UserRecord,
} from "../protocol/users.ts";
import { CHANGE_MS, type Outcome, outcomeOf, resultOf } from "./outcomes.ts";
import type { Handlers, KafkaPeer } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { forParts } from "./parts.ts";

const mechanisms: readonly { readonly number: number; readonly hash: ScramHash }[] = [
  { number: 1, hash: "sha-256" },
  { number: 2, hash: "sha-512" },
];

type Changes = KafkaRequest<"AlterUserScramCredentials">;

/** As the client: the managers answer who may administer the cluster. */
async function usersOf({ managers }: KafkaPeer): Promise<Map<string, UserRecord>> {
  const request = { knownVersion: 0, maxWaitMs: 0 };
  const { users } = await managers.request(userDirectoryMethod, request, CHANGE_MS);
  return new Map(users?.map((user) => [user.name, user]));
}

export function scramUserHandlers({ newRequestId, clock }: KafkaHost): Handlers {
  const alter = async (peer: KafkaPeer, user: string, changes: Changes) => {
    const known = (await usersOf(peer)).get(user);
    const newSalt = () => hmac(utf8(newRequestId()), utf8(user)).slice(0, SALT_BYTES);
    const verifiers = changedVerifiers(user, known?.verifiers ?? null, changes, newSalt);
    const request = { requestId: newRequestId(), user };
    if (verifiers === null) await peer.managers.request(removeUserMethod, request, CHANGE_MS);
    else if (known === undefined) {
      const added = { ...request, verifiers, grants: [] };
      await peer.managers.request(addUserMethod, added, CHANGE_MS);
    } else await peer.managers.request(setPasswordMethod, { ...request, verifiers }, CHANGE_MS);
  };
  return {
    async DescribeUserScramCredentials({ users: wanted }, { peer }) {
      const [outcome, results] = await resultOf(async () => {
        const users = await usersOf(peer);
        const names = wanted === null || wanted.length === 0
          ? [...users.keys()]
          : wanted.map(({ name }) => name);
        return names.map((user) => {
          const infos = infosOf(users.get(user)?.verifiers);
          const errorCode = infos.length > 0 ? kafkaError.none : kafkaError.resourceNotFound;
          return { user, errorCode, credentialInfos: infos };
        });
      }, []);
      return { ...asOfCluster(outcome), results };
    },
    async AlterUserScramCredentials(changes, { peer }) {
      const names = [...changes.deletions, ...changes.upsertions].map(({ name }) => name);
      const results = await forParts(clock, [...new Set(names)], async (user) => ({
        user,
        ...asOfCluster(await outcomeOf(() => alter(peer, user, changes))),
      }));
      return { results };
    },
  };
}

/** Rights for users are those for the cluster. */
export function asOfCluster(outcome: Outcome): Outcome {
  const isOfTopic = outcome.errorCode === kafkaError.topicAuthorizationFailed;
  return isOfTopic ? { ...outcome, errorCode: kafkaError.clusterAuthorizationFailed } : outcome;
}

function infosOf(verifiers: UserVerifiers | undefined) {
  if (verifiers === undefined) return [];
  return mechanisms.filter(({ hash }) => !isClosed(verifiers[hash]))
    .map(({ number: mechanism, hash }) => ({ mechanism, iterations: verifiers[hash].iterations }));
}

/** What a user can log in with after the changes; null: nothing is left. */
function changedVerifiers(
  user: string,
  present: UserVerifiers | null,
  { deletions, upsertions }: Changes,
  newSalt: () => Uint8Array,
): UserVerifiers | null {
  const verifier = (hash: ScramHash, number: number): Verifier => {
    const isOwn = (one: { readonly name: string; readonly mechanism: number }) =>
      one.name === user && one.mechanism === number;
    const given = upsertions.find(isOwn);
    if (given !== undefined) {
      const { iterations, salt, saltedPassword } = given;
      const isSound = iterations >= LEAST_ITERATIONS && iterations <= MOST_ITERATIONS &&
        salt.length >= SALT_BYTES;
      if (isSound) return saltedVerifier(hash, saltedPassword.slice(), salt.slice(), iterations);
      const state = `a password has ${LEAST_ITERATIONS} to ${MOST_ITERATIONS} iterations, and a ` +
        `salt of at least ${SALT_BYTES} bytes`;
      const message = `Cannot change password of user ${user}: ${state}`;
      throw new KafkaRefusal(kafkaError.unacceptableCredential, message);
    }
    const kept = present?.[hash] ?? closedVerifier(hash, newSalt());
    if (!deletions.some(isOwn)) return kept;
    if (!isClosed(kept)) return closedVerifier(hash, newSalt());
    const message = `Cannot take a password from user ${user}: it has none of that kind`;
    throw new KafkaRefusal(kafkaError.resourceNotFound, message);
  };
  const [first, second] = mechanisms.map(({ hash, number }) => verifier(hash, number));
  if (isClosed(first) && isClosed(second)) {
    if (present !== null) return null;
    throw new TrilogError("no_such_user", `Cannot change user ${user}: there is none of that name`);
  }
  return { "sha-256": first, "sha-512": second };
}
