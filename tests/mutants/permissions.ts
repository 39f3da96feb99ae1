/** These mutants affect the permission checks and the streams of the HTTP API. */

import type { Mutant } from "./mutant.ts";

const TABLE = "tests/queue/access/permissions_test.ts";
const GROUPS = "tests/queue/access/group_permissions_test.ts";
const WAITING = "tests/queue/access/waiting_requests_test.ts";
const OWNERS = "tests/queue/access/transaction_owners_test.ts";
const SHARED = "tests/queue/access/shared_groups_test.ts";
const CONCURRENT = "tests/queue/access/concurrent_requests_test.ts";
const ACCOUNTS = "tests/queue/access/changed_accounts_test.ts";
const STREAM = "tests/queue/http/stream_reconnect_test.ts";

export const permissionMutants: readonly Mutant[] = [
  {
    name: "worker-id-spans-groups",
    file: "lib/queue/coordinator/work_groups/dispatch/workers.ts",
    find: "return `${group} ${id}`;",
    put: "return id;",
    breaks: "A user releases the running jobs of another user's group, which then run twice.",
    killers: [SHARED],
  },
  {
    name: "group-checked-before-its-creation",
    file: "lib/queue/coordinator/service/work_permissions.ts",
    find: "this.access.required ? this.mutex.run(group, checkAndChange) : checkAndChange()",
    put: "checkAndChange()",
    breaks: "A user that creates a group together with another one receives its dead letters.",
    killers: [SHARED],
  },
  {
    name: "manager-trusts-ended-login",
    file: "lib/queue/manager/gate.ts",
    find: "    requireLogin(call);\n",
    put: "",
    breaks: "A manager that was disconnected lets an old password administer the cluster.",
    killers: [CONCURRENT],
  },
  {
    name: "unowned-id-initialized-twice",
    file: "lib/queue/coordinator/service/transaction_owners.ts",
    find: "isFirstUse ? this.firstUses.run(id, run) : run()",
    put: "run()",
    breaks: "A user fences the producer of another user that has just taken a transactional id.",
    killers: [CONCURRENT],
  },
  {
    name: "deletion-ignores-reservations",
    file: "lib/queue/coordinator/consumer_groups/native_group_coordinator.ts",
    find: "[...topics, ...gained]",
    put: "topics",
    breaks: "A user deletes a consumer group that another user is creating.",
    killers: [CONCURRENT],
  },
  {
    name: "worker-adopts-job-of-other-topic",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: " && request.topics.includes(sharePartition!.topic);",
    put: ";",
    breaks: "After a failover, a user releases a running job of a topic that it may not consume.",
    killers: [SHARED],
  },
  {
    name: "revoked-poll-keeps-waiting",
    file: "lib/queue/sqs/actions/long_polls.ts",
    find: ' || !context.allows("consume", name)',
    put: "",
    breaks: "The poll of a revoked user takes a message's last receive, which makes it dead.",
    killers: [WAITING],
  },
  {
    name: "revoked-topic-stays-leased",
    file: "lib/queue/kafka/share.ts",
    find: "if (topics.length < names.size && work.results.length > 0) session.needsResync = true;",
    put: "",
    breaks: "A share consumer keeps the messages of a revoked topic for as long as it runs.",
    killers: [WAITING],
  },
  {
    name: "gateway-acts-as-server",
    file: "lib/queue/access/delegation.ts",
    find: "return await send(wrapForDelegation(method, requester));",
    put: "return await send(method);",
    breaks:
      "A user writes into another group's dead-letter topic over HTTP or as a share consumer.",
    killers: [GROUPS],
  },
  {
    name: "stranger-adds-topic",
    file: "lib/queue/coordinator/service/work_permissions.ts",
    find: "this.requireConsume(current);",
    put: "",
    breaks: "A user adds its own topic to a work group, and the group's owner is locked out.",
    killers: [GROUPS],
  },
  {
    name: "no-topics-need-no-grant",
    file: "lib/queue/access/group_visibility.ts",
    find: "topics.length > 0 ? topics : [ANY_TOPIC]",
    put: "topics",
    breaks: "A user without any grant occupies the name of a group.",
    killers: [TABLE],
  },
  {
    name: "stream-outlives-grant",
    file: "lib/queue/http/router.ts",
    find: "whileAuthorized(reauthorize, result.parts)",
    put: "whileAuthorized(() => {}, result.parts)",
    breaks: "A revoked user keeps reading an open stream.",
    killers: [WAITING],
  },
  {
    name: "waiting-worker-outlives-grant",
    file: "lib/queue/coordinator/service/coordinator_service.ts",
    find: "call.signal.aborted) || isRevoked()",
    put: "call.signal.aborted)",
    breaks: "A worker that waits gets a job that was produced after its grant was revoked.",
    killers: [WAITING],
  },
  {
    name: "namesake-inherits-transaction",
    file: "lib/queue/coordinator/service/transaction_owners.ts",
    find: "owner === user.name || owner === storedOwnerOf(user)",
    put: 'owner.split(":")[0] === user.name',
    breaks: "A new user commits the open transaction of a removed user of the same name.",
    killers: [OWNERS],
  },
  {
    name: "inspector-changes-jobs",
    file: "lib/queue/coordinator/service/job_service.ts",
    find: "noSuchWorkGroup(this.name);\n    this.permissions.requireAllTopics();",
    put: "noSuchWorkGroup(this.name);\n    this.current();",
    breaks: "A user who may only inspect jobs cancels them.",
    killers: ["tests/queue/access/inspect_test.ts"],
  },
  {
    name: "inspect-reaches-earlier-release",
    file: "lib/queue/protocol/users.ts",
    find: "isKnownAt(level, values[at])",
    put: "at >= 0",
    breaks: "An earlier release cannot list users or take a backup once a user may inspect jobs.",
    killers: ["tests/releases/inspect_grants_test.ts"],
  },
  {
    name: "delegated-login-unchecked",
    file: "lib/queue/access/delegation.ts",
    find: 'if (fingerprint === "") return true;',
    put: "if (fingerprint !== null) return true;",
    breaks: "An old password sets a new one through a gateway that was cut off.",
    killers: [ACCOUNTS],
  },
  {
    name: "command-outlasts-account",
    file: "lib/queue/metadata/machine.ts",
    find: "if (account !== null) requireUnchangedAccount(state, actor.who, account);",
    put: "",
    breaks: "A user adds an administrator just after its own permission was revoked.",
    killers: [ACCOUNTS],
  },
  {
    name: "offsets-of-foreign-producer",
    file: "lib/queue/coordinator/service/transaction_service.ts",
    find: "owners.needsCheck(principal, request)",
    put: "false",
    breaks: "A user adds offsets to another user's transaction.",
    killers: [OWNERS],
  },
  {
    name: "concurrent-joins-unchecked",
    file: "lib/queue/coordinator/consumer_groups/classic_group_coordinator.ts",
    find: 'if (user === "") return true;',
    put: "if (user !== null) return true;",
    breaks: "A user joins a new group beside members whose topics it may not consume.",
    killers: [CONCURRENT],
  },
  {
    name: "metadata-omits-revoked-topic",
    file: "lib/queue/kafka/metadata.ts",
    find: "results.getOrInsertComputed(name, () => !isVisible(peer, name))",
    put: "!isVisible(peer, name)",
    breaks: "A Metadata response omits a topic whose permission is revoked during the request.",
    killers: ["tests/queue/kafka/metadata_test.ts"],
  },
  {
    name: "stream-begins-without-id",
    file: "lib/queue/http/streaming.ts",
    find: "${idField(cursor)}`, parts",
    put: "\\n`, parts",
    breaks: "A stream that reconnects before its first event loses messages.",
    killers: [STREAM],
  },
];
