/**
 * This module handles DescribeAcls, CreateAcls and DeleteAcls. It maps Kafka's ACLs to the
 * permissions of `trilog grant`: READ is `consume`, WRITE is `produce` and ALL is `admin`. An ACL
 * that these permissions already imply, such as DESCRIBE on a topic, is accepted and has no effect.
 * Any other ACL is refused with a reason, so an ACL never grants more than it states.
 */

import { listUsersMethod } from "../../../protocol/mod.ts";
import { type Grant, grantMethod, isKeyGrant, type Permission } from "../../../protocol/users.ts";
import { CHANGE_TIMEOUT_MS, type Outcome, outcomeAndResultOf, outcomeOf } from "../outcomes.ts";
import { Operation } from "./authorized_operations.ts";
import type { ClusterView } from "../cluster/cluster_view.ts";
import type { Handlers, KafkaPeer } from "../dispatcher.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { mapInSlices } from "../time_slicing.ts";
import { withClusterAuthError } from "./scram_users.ts";

const ANY = 1;
const Resource = { topic: 2, group: 3, cluster: 4, transactionalId: 5 } as const;
const Pattern = { match: 2, literal: 3, prefixed: 4 } as const;
const ALLOW = 3;
const ANY_HOST = "*";
const USER = "User:";

const operationOf: Readonly<Record<Permission, number | null>> = {
  admin: Operation.all,
  consume: Operation.read,
  // DESCRIBE must not stand for it, because tools add that ACL for every producer.
  inspect: null,
  produce: Operation.write,
};

/** One entry of an access control list. */
type AclEntry = Omit<KafkaRequest<"CreateAcls">["creations"][number], "resourcePatternType"> & {
  readonly patternType: number;
};

type AclFilter = KafkaRequest<"DescribeAcls">;

function entryOf(user: string, topics: string, operation: number): AclEntry {
  const isPrefix = topics.length > 1 && topics.endsWith("*");
  return {
    resourceType: Resource.topic,
    resourceName: isPrefix ? topics.slice(0, -1) : topics,
    patternType: isPrefix ? Pattern.prefixed : Pattern.literal,
    principal: USER + user,
    host: ANY_HOST,
    operation,
    permissionType: ALLOW,
  };
}

/**
 * Returns the grants that an ACL can express. Throws if the cluster has no users, because such a cluster
 * allows every client to do everything.
 */
async function listAcls(
  { managers }: KafkaPeer,
): Promise<{ user: string; grant: Grant; entry: AclEntry }[]> {
  const request = { consistency: "linearizable" } as const;
  const { users } = await managers.request(listUsersMethod, request, CHANGE_TIMEOUT_MS);
  if (users.length === 0) {
    const message =
      "Cannot use access control lists: the cluster has no users. Create one with trilog " +
      "user add";
    throw new KafkaRefusal(kafkaError.securityDisabled, message);
  }
  return users.flatMap(({ name: user, grants }) =>
    grants.flatMap((grant) => {
      const operation = operationOf[grant.right];
      if (operation === null || isKeyGrant(grant)) return [];
      return { user, grant, entry: entryOf(user, grant.topics, operation) };
    })
  );
}

function matchesFilter(filter: AclFilter, entry: AclEntry): boolean {
  const matchesCode = (expected: number, value: number) => expected === ANY || expected === value;
  const matchesText = (expected: string | null, value: string) =>
    expected === null || expected === value;
  return matchesCode(filter.resourceTypeFilter, entry.resourceType) &&
    matchesResourceName(filter, entry) &&
    matchesText(filter.principalFilter, entry.principal) &&
    matchesText(filter.hostFilter, entry.host) &&
    matchesCode(filter.operation, entry.operation) &&
    matchesCode(filter.permissionType, entry.permissionType);
}

function matchesResourceName(
  { resourceNameFilter: expected, patternTypeFilter: pattern }: AclFilter,
  { resourceName, patternType }: AclEntry,
): boolean {
  if (pattern === Pattern.match && expected !== null) {
    const isPrefix = patternType === Pattern.prefixed && expected.startsWith(resourceName);
    return isPrefix || resourceName === expected || resourceName === "*";
  }
  const matchesPatternType = pattern === ANY || pattern === Pattern.match ||
    pattern === patternType;
  return matchesPatternType && (expected === null || expected === resourceName);
}

/**
 * Returns the permission that an ACL entry asks for, or null if other permissions already imply it.
 * Throws if trilog has no equivalent.
 */
async function grantOf(entry: AclEntry, view: Pick<ClusterView, "read">): Promise<Grant | null> {
  const { resourceType, resourceName, patternType, operation } = entry;
  const refuse = (reason: string) =>
    new KafkaRefusal(kafkaError.invalidRequest, `Cannot create ACL: ${reason}`);
  if (!entry.principal.startsWith(USER) || entry.principal === `${USER}*`) {
    throw refuse("the principal must be a single user");
  }
  if (entry.host !== ANY_HOST) throw refuse("permissions cannot depend on the client's host");
  if (entry.permissionType !== ALLOW) {
    throw refuse("only ALLOW is supported, and everything that is not allowed is denied");
  }
  if (![Pattern.literal, Pattern.prefixed].includes(patternType as 3)) {
    throw refuse("the pattern type must be LITERAL or PREFIXED");
  }
  // As a grant, an empty prefix or a name with a final `*` would cover more than the ACL states.
  const isWildcard = resourceName === "*" && patternType === Pattern.literal;
  if (resourceName === "") throw refuse("the name of the resource is empty");
  if (resourceType === Resource.topic && !isWildcard && resourceName.includes("*")) {
    throw refuse("a topic's name cannot contain *. Use the pattern type PREFIXED");
  }
  if (resourceType === Resource.cluster && resourceName !== "kafka-cluster") {
    throw refuse("the name of the cluster resource is kafka-cluster");
  }
  const { describe, describeConfigs, idempotentWrite } = Operation;
  // These ACLs are already implied. A user who may read or write a topic may also describe it, and
  // a user who may read the topics of a group may also use the group. A transactional id belongs to
  // the first user that uses it.
  if ([describe, describeConfigs, idempotentWrite].some((code) => code === operation)) return null;
  if (resourceType === Resource.group && operation === Operation.read) return null;
  if (resourceType === Resource.transactionalId && operation === Operation.write) return null;
  // `kafka-acls --producer` asks for CREATE, which only `admin` includes. That permission would
  // also allow deleting the topic, so CREATE is accepted only where there is nothing to create.
  if (resourceType === Resource.topic && operation === Operation.create) {
    const isOneTopic = patternType === Pattern.literal && !isWildcard;
    const { topics } = isOneTopic ? await view.read([resourceName]) : { topics: [] };
    if (topics.some(({ name }) => name === resourceName)) return null;
    throw refuse(
      "creating topics needs ALL, which also allows deleting them. Create the topic first, or " +
        "grant only WRITE",
    );
  }
  const right = (["admin", "consume", "produce"] as const)
    .find((right) => operationOf[right] === operation);
  if (resourceType !== Resource.topic || right === undefined) {
    throw refuse(
      "only READ, WRITE and ALL on topics are supported; ALL includes creating and " +
        "altering topics",
    );
  }
  if (isKeyGrant({ topics: resourceName })) throw refuse("the resource is not a valid topic name");
  return { right, topics: patternType === Pattern.prefixed ? `${resourceName}*` : resourceName };
}

export function aclHandlers(
  { newRequestId, clock }: KafkaHost,
  view: Pick<ClusterView, "read">,
): Handlers {
  const setGrant = async (
    { managers }: KafkaPeer,
    user: string,
    grant: Grant,
    granted: boolean,
  ) => {
    const request = { requestId: newRequestId(), user, grant, granted };
    await managers.request(grantMethod, request, CHANGE_TIMEOUT_MS);
  };
  return {
    async DescribeAcls(filter, { peer }) {
      const [outcome, existing] = await outcomeAndResultOf(() => listAcls(peer), []);
      const found = existing.map(({ entry }) => entry).filter((entry) =>
        matchesFilter(filter, entry)
      );
      const byResource = Map.groupBy(found, (acl) => `${acl.patternType} ${acl.resourceName}`);
      const resources = [...byResource.values()].map((acls) => ({ ...acls[0], acls }));
      return { ...withClusterAuthError(outcome), resources };
    },
    CreateAcls: async ({ creations }, { peer }) => ({
      results: await mapInSlices(clock, creations, async (creation) => {
        const outcome = await outcomeOf(async () => {
          await listAcls(peer);
          const grant = await grantOf(
            { ...creation, patternType: creation.resourcePatternType },
            view,
          );
          const user = creation.principal.slice(USER.length);
          if (grant !== null) await setGrant(peer, user, grant, true);
        });
        return withClusterAuthError(outcome);
      }),
    }),
    async DeleteAcls({ filters }, { peer }) {
      const [outcome, existing] = await outcomeAndResultOf(() => listAcls(peer), []);
      // An ACL that matches several filters is deleted once, and reported for each of them.
      const deletions = new Map<AclEntry, Promise<Outcome>>();
      const remove = ({ user, grant, entry }: (typeof existing)[number]) => {
        if (!deletions.has(entry)) {
          deletions.set(entry, outcomeOf(() => setGrant(peer, user, grant, false)));
        }
        return deletions.get(entry)!;
      };
      const filterResults = await mapInSlices(clock, filters, async (filter) => {
        const matching = existing.filter(({ entry }) => matchesFilter(filter, entry));
        const matchingAcls = await mapInSlices(clock, matching, async (acl) => ({
          ...acl.entry,
          ...withClusterAuthError(await remove(acl)),
        }));
        return { ...withClusterAuthError(outcome), matchingAcls };
      });
      return { filterResults };
    },
  };
}
