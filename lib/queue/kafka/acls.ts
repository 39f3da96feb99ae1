/**
 * Kafka's access control lists as the rights of `trilog grant`: READ is `consume`, WRITE is `produce`, ALL
 * is `admin`. What follows from these is accepted without an effect, all else is refused by name: an entry
 * never gives more than it says.
 */

import { listUsersMethod } from "../protocol/mod.ts";
import { type Grant, grantMethod, type Right } from "../protocol/users.ts";
import { CHANGE_MS, outcomeOf, resultOf } from "./outcomes.ts";
import type { Handlers, KafkaPeer } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { forParts } from "./parts.ts";
import { asOfCluster } from "./scram_users.ts";

const ANY = 1;
const Resource = { topic: 2, group: 3, cluster: 4 } as const;
const Pattern = { match: 2, literal: 3, prefixed: 4 } as const;
const Operation = { all: 2, read: 3, write: 4, describe: 8, describeConfigs: 10, idempotent: 12 };
const ALLOW = 3;
const EVERYONE_HERE = "*";
const USER = "User:";

const operationOf: Readonly<Record<Right, number>> = {
  admin: Operation.all,
  consume: Operation.read,
  produce: Operation.write,
};

/** An entry of a list. */
type Entry = Omit<KafkaRequest<"CreateAcls">["creations"][number], "resourcePatternType"> & {
  readonly patternType: number;
};

type Filter = KafkaRequest<"DescribeAcls">;

function entryOf(user: string, { right, topics }: Grant): Entry {
  const isPrefix = topics.length > 1 && topics.endsWith("*");
  return {
    resourceType: Resource.topic,
    resourceName: isPrefix ? topics.slice(0, -1) : topics,
    patternType: isPrefix ? Pattern.prefixed : Pattern.literal,
    principal: USER + user,
    host: EVERYONE_HERE,
    operation: operationOf[right],
    permissionType: ALLOW,
  };
}

/** The rights of all users. Throws where there are no users: every client may do all then. */
async function knownTo(
  { managers }: KafkaPeer,
): Promise<{ user: string; grant: Grant; entry: Entry }[]> {
  const request = { consistency: "linearizable" } as const;
  const { users } = await managers.request(listUsersMethod, request, CHANGE_MS);
  if (users.length === 0) {
    const message = "Cannot use access control lists: the cluster has no users (trilog user add)";
    throw new KafkaRefusal(kafkaError.securityDisabled, message);
  }
  return users.flatMap(({ name: user, grants }) =>
    grants.map((grant) => ({ user, grant, entry: entryOf(user, grant) }))
  );
}

function isMeant(filter: Filter, entry: Entry): boolean {
  const is = (wanted: number, value: number) => wanted === ANY || wanted === value;
  const named = (wanted: string | null, value: string) => wanted === null || wanted === value;
  return is(filter.resourceTypeFilter, entry.resourceType) && isNamed(filter, entry) &&
    named(filter.principalFilter, entry.principal) && named(filter.hostFilter, entry.host) &&
    is(filter.operation, entry.operation) && is(filter.permissionType, entry.permissionType);
}

function isNamed(
  { resourceNameFilter: wanted, patternTypeFilter: pattern }: Filter,
  { resourceName, patternType }: Entry,
): boolean {
  if (pattern === Pattern.match && wanted !== null) {
    const isPrefix = patternType === Pattern.prefixed && wanted.startsWith(resourceName);
    return isPrefix || resourceName === wanted || resourceName === "*";
  }
  const isOfKind = pattern === ANY || pattern === Pattern.match || pattern === patternType;
  return isOfKind && (wanted === null || wanted === resourceName);
}

/** The right that an entry asks for; null where it follows from others. Throws what cannot be had. */
function grantOf(entry: Entry): Grant | null {
  const { resourceType, resourceName, patternType, operation } = entry;
  const refuse = (state: string) =>
    new KafkaRefusal(kafkaError.invalidRequest, `Cannot add to access control list: ${state}`);
  if (!entry.principal.startsWith(USER) || entry.principal === `${USER}*`) {
    throw refuse("rights are for one user each");
  }
  if (entry.host !== EVERYONE_HERE) throw refuse("rights do not depend on a client's address");
  if (entry.permissionType !== ALLOW) throw refuse("nothing is denied that is not allowed");
  if (![Pattern.literal, Pattern.prefixed].includes(patternType as 3)) {
    throw refuse("its pattern is neither a name nor a beginning of names");
  }
  const { describe, describeConfigs, idempotent } = Operation;
  // Who may read or write a topic sees it; a group is open to who may read its topics.
  if ([describe, describeConfigs, idempotent].includes(operation)) return null;
  if (resourceType === Resource.group && operation === Operation.read) return null;
  const right = (["admin", "consume", "produce"] as const)
    .find((right) => operationOf[right] === operation);
  if (resourceType !== Resource.topic || right === undefined) {
    throw refuse(
      "users have READ, WRITE and ALL for topics; ALL includes creating and changing them",
    );
  }
  return { right, topics: patternType === Pattern.prefixed ? `${resourceName}*` : resourceName };
}

export function aclHandlers({ newRequestId, clock }: KafkaHost): Handlers {
  const change = async ({ managers }: KafkaPeer, user: string, grant: Grant, granted: boolean) => {
    const request = { requestId: newRequestId(), user, grant, granted };
    await managers.request(grantMethod, request, CHANGE_MS);
  };
  return {
    async DescribeAcls(filter, { peer }) {
      const [outcome, known] = await resultOf(() => knownTo(peer), []);
      const found = known.map(({ entry }) => entry).filter((entry) => isMeant(filter, entry));
      const byResource = Map.groupBy(found, (one) => `${one.patternType} ${one.resourceName}`);
      const resources = [...byResource.values()].map((acls) => ({ ...acls[0], acls }));
      return { ...asOfCluster(outcome), resources };
    },
    CreateAcls: async ({ creations }, { peer }) => ({
      results: await forParts(clock, creations, async (creation) => {
        const outcome = await outcomeOf(async () => {
          await knownTo(peer);
          const grant = grantOf({ ...creation, patternType: creation.resourcePatternType });
          const user = creation.principal.slice(USER.length);
          if (grant !== null) await change(peer, user, grant, true);
        });
        return asOfCluster(outcome);
      }),
    }),
    DeleteAcls: async ({ filters }, { peer }) => ({
      filterResults: await forParts(clock, filters, async (filter) => {
        const [outcome, known] = await resultOf(() => knownTo(peer), []);
        const matching = known.filter(({ entry }) => isMeant(filter, entry));
        const matchingAcls = await forParts(clock, matching, async ({ user, grant, entry }) => ({
          ...entry,
          ...asOfCluster(await outcomeOf(() => change(peer, user, grant, false))),
        }));
        return { ...asOfCluster(outcome), matchingAcls };
      }),
    }),
  };
}
