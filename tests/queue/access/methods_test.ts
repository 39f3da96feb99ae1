/**
 * Every method that a manager or a broker serves is in a table here, with the right that it needs.
 * A user without rights is refused by each of them, in those words.
 */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { raftViewMethod } from "../../../lib/consensus/node/raft_view.ts";
import type { RpcServer } from "../../../lib/consensus/net/rpc.ts";
import { verifiersOf } from "../../../lib/consensus/net/scram.ts";
import { releaseMethod } from "../../../lib/queue/broker/rebuilding.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import { levelMethod } from "../../../lib/queue/manager/cluster_level.ts";
import { changeManagersMethod } from "../../../lib/queue/manager/change_managers.ts";
import * as protocol from "../../../lib/queue/protocol/mod.ts";
import type { Method } from "../../../lib/queue/protocol/method.ts";
import { homeOfMail, newSalt, WholeCluster, working } from "./whole_cluster.ts";

const deadlineMs = 10_000;

/** A request of a client, and the right that it needs; null: every user may ask. */
interface Guarded {
  readonly name: string;
  readonly params: ReturnType<protocol.Method<unknown, unknown>["request"]["encode"]>;
  readonly right: string | null;
}

function needs<Request>(
  right: string | null,
  { name, request: codec }: Pick<Method<Request, unknown>, "name" | "request">,
  request: Request,
): Guarded {
  return { name, params: codec.encode(request), right };
}

/** Methods of nodes below a manager, and those that servers of the cluster use among themselves. */
const MANAGER_PEERS = [
  "group.commands",
  "group.propose",
  "group.queries",
  "manager.delegated",
  "manager.deleted_groups",
  "manager.heartbeat_broker",
  "manager.join_kafka_group",
  "manager.kafka_groups",
  "manager.kafka_heartbeat",
  "manager.kept_groups",
  "manager.leave_kafka_group",
  "manager.node_numbers",
  "manager.note_act",
  "manager.register_broker",
  "manager.sync_kafka_group",
  "manager.taken_groups",
  "manager.unknown_consumers",
  "node.hello",
  "node.join",
  "node.member",
  "node.prepare",
];

/** Methods that leaders of partitions and of homes use among themselves. */
const BROKER_PEERS = [
  "broker.close_transactions",
  "broker.kept_positions",
  "groups.change_positions",
  "groups.finished",
  "groups.position",
  "groups.positions",
  "transactions.takes_part",
];

const linearizable = { consistency: "linearizable" } as const;
const requestId = "r";
const restore = { restoreId: "r" };
const backup = { backupId: "b" };
const orders = { requestId, topic: "orders" };
const member = { group: "billing", member: "m" };
const settings = { retentionBytes: 0, retentionMs: 0 };
const joining = {
  ...member,
  client: "c",
  topics: ["orders"],
  returning: false,
  instance: null,
  strategy: "range",
  sessionTimeoutMs: 10_000,
} as const;
const CLUSTER = "admin for *";
const CONSUME = "consume for orders";
const PRODUCE_ANYWHERE = "produce for any topic";

function managerMethods(consumer: number): Guarded[] {
  const verifiers = verifiersOf("x", newSalt);
  const grant = { right: "admin", topics: "*" } as const;
  const beat = { generation: 0, released: [], maxWaitMs: 0, instance: null };
  const moved = { ...orders, partition: 0 };
  const created = { requestId, name: "new", partitions: 1, settings };
  const altered = { requestId, name: "orders", retentionBytes: null, retentionMs: null };
  const producer = { ...orders, kind: "producer", partition: null } as const;
  const registered = { kind: "consumer", id: consumer } as const;
  return [
    needs(null, protocol.metadataMethod, { topics: null, ...linearizable }),
    needs(null, protocol.metadataUpdateMethod, { topics: [], knownVersion: 0, ...linearizable }),
    needs(null, protocol.clusterStatusMethod, linearizable),
    needs(null, protocol.listGroupsMethod, linearizable),
    needs(null, protocol.describeGroupMethod, { group: "billing" }),
    needs(null, protocol.whoamiMethod, linearizable),
    needs(null, protocol.metricsMethod, { asker: "a" }),
    needs(null, raftViewMethod, { group: "managers", after: 0 }),
    { name: "group.status", params: null, right: null },
    needs("admin for new", protocol.createTopicMethod, created),
    needs("admin for orders", protocol.alterTopicMethod, { ...altered, partitions: 2 }),
    needs(null, protocol.topicOptionsMethod, linearizable),
    needs(null, protocol.historyMethod, { afterMs: 0 }),
    needs("admin for new", protocol.createConfiguredTopicMethod, { ...created, options: [] }),
    needs("admin for orders", protocol.configureTopicMethod, { ...altered, options: [] }),
    needs("admin for orders", protocol.deleteTopicMethod, { requestId, name: "orders" }),
    needs(CLUSTER, protocol.movePartitionMethod, { ...moved, brokers: ["b1", "b2", "b3"] }),
    needs(CLUSTER, protocol.drainBrokerMethod, { requestId, broker: "b1", draining: true }),
    needs(CLUSTER, protocol.removeBrokerMethod, { requestId, broker: "b1" }),
    needs(CLUSTER, protocol.recoverPartitionMethod, {
      ...moved,
      epoch: 1,
      survivor: "s",
      endOffset: 0,
      quorums: [],
    }),
    needs(CLUSTER, protocol.rebalanceMethod, null),
    needs(CLUSTER, changeManagersMethod, {
      requestId,
      action: "remove",
      name: "m1",
      address: null,
      replaces: null,
      deadlineMs,
    }),
    needs(CLUSTER, levelMethod, { raise: true, deadlineMs }),
    needs(CLUSTER, protocol.addUserMethod, { requestId, user: "x", verifiers, grants: [grant] }),
    needs(CLUSTER, protocol.removeUserMethod, { requestId, user: "root" }),
    needs(CLUSTER, protocol.grantMethod, { requestId, user: "alice", grant, granted: true }),
    needs(CLUSTER, protocol.setPasswordMethod, { requestId, user: "root", verifiers }),
    needs("admin for new", protocol.createClosedTopicMethod, {
      ...created,
      ...restore,
      options: [],
    }),
    needs(CLUSTER, protocol.stageUsersMethod, { ...restore, users: [] }),
    needs(CLUSTER, protocol.openRestoreMethod, { ...restore, topics: 0, users: 0 }),
    needs(CLUSTER, protocol.endRestoreMethod, restore),
    needs(null, protocol.restoredTopicsMethod, {}),
    needs(CLUSTER, protocol.listUsersMethod, linearizable),
    needs(CLUSTER, protocol.auditMethod, linearizable),
    needs(CLUSTER, protocol.userDirectoryMethod, { knownVersion: 0, maxWaitMs: 0 }),
    needs(CONSUME, protocol.registerMethod, { ...orders, kind: "consumer", partition: null }),
    needs("produce for orders", protocol.registerMethod, producer),
    needs("admin for new", protocol.registerMethod, { ...producer, topic: "new" }),
    needs(CONSUME, protocol.registrationMethod, { ...registered, topic: "orders" }),
    needs(CONSUME, protocol.retireConsumerMethod, { id: consumer }),
    needs(CONSUME, protocol.forgetMethod, { requestId, ...registered }),
    needs(CONSUME, protocol.joinGroupMethod, joining),
    needs(CONSUME, protocol.groupHeartbeatMethod, { ...member, ...beat }),
    needs(CONSUME, protocol.leaveGroupMethod, member),
    needs(CONSUME, protocol.reserveGenerationMethod, { ...orders, group: "billing" }),
    needs(CONSUME, protocol.deleteGroupMethod, { requestId, group: "billing" }),
    needs(CONSUME, protocol.openHomesMethod, { topics: ["orders"] }),
  ];
}

const lane = { topic: "orders", partition: 0, first: 0, finished: 0, lost: 0, jobs: [] };
/** What a commit says of one partition. */
const position = { offset: 0, metadata: null, leaderEpoch: null };

/** Methods of the broker that leads the home of the work group `mail`. */
function homeMethods(home: { groupId: string; epoch: number }): Guarded[] {
  const group = { ...home, group: "mail" };
  const { name: method, request: codec } = protocol.joinGroupMethod;
  const request = codec.encode(joining);
  const asker = { kind: "peer", user: "", from: "a server" } as const;
  return [
    needs(CONSUME, protocol.workMethod, { ...home, ...working }),
    needs(CONSUME, protocol.describeWorkMethod, group),
    needs(CONSUME, protocol.traceJobMethod, { ...group, topic: "orders", partition: 0, offset: 0 }),
    needs(CONSUME, protocol.saveLaneMethod, { ...group, topic: "orders", partition: 0 }),
    needs(CONSUME, protocol.restoreLaneMethod, { ...group, settings: USUAL_SETTINGS, lane }),
    needs(CONSUME, protocol.saveJobsMethod, { ...group, ...lane, from: 0, limit: 1 }),
    needs("admin for orders", protocol.restoreJobsMethod, {
      ...group,
      settings: USUAL_SETTINGS,
      page: lane,
    }),
    needs(CLUSTER, protocol.savePositionsMethod, { ...home, after: "", limit: 1 }),
    needs(CLUSTER, protocol.delayCommitsMethod, { ...home, ...backup, leaseMs: 1 }),
    needs(CLUSTER, protocol.resumeCommitsMethod, { ...home, ...backup }),
    needs(CONSUME, protocol.resetWorkMethod, { ...group, places: [] }),
    needs(CONSUME, protocol.deadJobsMethod, { ...group, act: "drop" }),
    needs(CONSUME, protocol.deleteWorkMethod, group),
    needs(null, protocol.listWorkMethod, home),
    // Only servers may ask for another one.
    needs(CONSUME, protocol.groupRequestMethod, { ...home, method, request, asker, maxWaitMs: 0 }),
    // Each question is judged by itself.
    needs(null, protocol.groupOffsetsMethod, { ...home, asks: [] }),
    ...transactionMethods(home),
  ];
}

function transactionMethods(home: { groupId: string; epoch: number }): Guarded[] {
  const asking = { ...home, asker: { kind: "peer", user: "", from: "a server" } } as const;
  const producer = { producerId: 1, producerEpoch: 0 };
  const own = { ...asking, ...producer, id: "a" };
  const place = { topic: "orders", partition: 0, groupId: "p/1/0" };
  const kept = { place, born: 0, generation: 1, member: "m", ...position };
  return [
    needs(PRODUCE_ANYWHERE, protocol.beginProducerMethod, {
      ...asking,
      id: "a",
      timeoutMs: 1,
      former: null,
    }),
    needs(PRODUCE_ANYWHERE, protocol.takePartMethod, { ...own, partitions: [], groups: [] }),
    needs(PRODUCE_ANYWHERE, protocol.endTransactionMethod, { ...own, commit: true, renew: false }),
    needs(CONSUME, protocol.keepOffsetsMethod, {
      ...asking,
      ...producer,
      group: "billing",
      offsets: [kept],
    }),
    // It names those of the caller only.
    needs(null, protocol.transactionalIdsMethod, { ...asking, id: null }),
  ];
}

function brokerMethods(partition: { groupId: string; epoch: number }): Guarded[] {
  const group = { ...partition, group: "billing", generation: 1 };
  const consumer = { ...partition, consumer: 1 };
  const batch = new Uint8Array(0);
  const ADMIN = "admin for orders";
  return [
    needs(null, protocol.leadersMethod, { groups: [partition] }),
    needs(null, protocol.metricsMethod, { asker: "a" }),
    needs(null, raftViewMethod, { group: "g", after: 0 }),
    needs("produce for orders", protocol.produceMethod, { ...partition, batch, acks: "quorum" }),
    needs(CONSUME, protocol.fetchMethod, {
      ...partition,
      offset: 0,
      maxBytes: 1,
      minBytes: 0,
      maxWaitMs: 0,
      isolation: "committed",
    }),
    needs(CONSUME, protocol.listOffsetsMethod, { ...partition, at: "latest", timeMs: 0 }),
    needs(CONSUME, protocol.lostOffsetsMethod, partition),
    needs(CONSUME, protocol.traceMethod, { ...partition, offset: 0, producerId: 1 }),
    needs(CONSUME, protocol.compactedMethod, partition),
    needs(CONSUME, protocol.claimMethod, { ...group, born: 1, member: "m" }),
    needs(CONSUME, protocol.commitMethod, { ...group, member: "m", offset: 0 }),
    needs(CONSUME, protocol.committedOffsetMethod, { ...partition, group: "billing", born: 1 }),
    needs(CONSUME, protocol.keepOffsetMethod, { ...group, born: 1, ...position, member: "" }),
    needs(CONSUME, protocol.keptOffsetMethod, { ...group, born: 1 }),
    needs(CONSUME, protocol.dequeueMethod, { ...consumer, requestId, turn: 0 }),
    needs(CONSUME, protocol.consumerPositionMethod, consumer),
    needs(CONSUME, protocol.deleteConsumerMethod, consumer),
    needs(ADMIN, protocol.surveyMethod, partition),
    needs(ADMIN, protocol.advanceMethod, { ...partition, offset: 9 }),
    needs(ADMIN, protocol.restoreMethod, { ...partition, batch }),
    needs(ADMIN, protocol.cutPartitionMethod, { ...partition, ...backup, pinMs: 1 }),
    needs(ADMIN, protocol.renewPinMethod, { ...partition, ...backup, pinMs: 1 }),
    needs(ADMIN, protocol.backupFetchMethod, { ...partition, ...backup, offset: 0, maxBytes: 1 }),
    needs(ADMIN, protocol.restoreBatchesMethod, {
      ...partition,
      after: 0,
      batches: [],
      endOffset: 0,
    }),
    needs(ADMIN, releaseMethod, partition),
  ];
}

/** Names of the methods that connections of a kind reach, sorted. */
function served(rpc: RpcServer, reach: "peers" | "clients"): string[] {
  return [...rpc["methods"]].filter(([, method]) => method.reach === reach)
    .map(([name]) => name).sort();
}

function names(methods: readonly Guarded[]): string[] {
  return [...new Set(methods.map(({ name }) => name))].sort();
}

async function refuses(
  cluster: WholeCluster,
  address: string,
  { name, params, right }: Guarded,
): Promise<void> {
  const call = () => cluster.client("alice").call(address, name, params, { deadlineMs });
  if (right === null) return void await call();
  const { code, message } = await assertRejects(call, TrilogError, undefined, `${name}, ${right}`);
  assertEquals(code, "not_authorized", `${name}: ${message}`);
  assertStringIncludes(message, `alice has no right ${right}`, name);
}

Deno.test("attack: a user without rights calls every method of managers and brokers", async () => {
  await using cluster = await WholeCluster.start();
  const register = { ...orders, kind: "consumer", partition: null } as const;
  const { id } = await cluster.ask("root", protocol.registerMethod, register);
  await cluster.ask("root", protocol.joinGroupMethod, joining);
  const { rpc } = cluster.manager.node.process;
  assertEquals(served(rpc, "clients"), names(managerMethods(id)), "what a manager serves");
  assertEquals(served(rpc, "peers"), MANAGER_PEERS, "what a manager serves to servers only");
  for (const method of managerMethods(id)) await refuses(cluster, cluster.address, method);
  for (const user of ["alice", "root"]) {
    for (const name of MANAGER_PEERS) {
      const call = () => cluster.client(user).call(cluster.address, name, null, { deadlineMs });
      assertEquals((await assertRejects(call, TrilogError)).code, "unauthorized", name);
    }
  }

  const broker = cluster.leader();
  const { groupId, epoch } = broker.served("orders", 0)!;
  const methods = brokerMethods({ groupId, epoch });
  const mail = await homeOfMail(cluster);
  const ofHomes = homeMethods(mail.home);
  const all = names([...methods, ...ofHomes]);
  assertEquals(served(broker.process.rpc, "clients"), all, "what a broker serves");
  for (const method of ofHomes) await refuses(cluster, mail.broker.address, method);
  const { name, request } = protocol.groupRequestMethod;
  const removal = { method: protocol.deleteGroupMethod.name, request: null, asker: null };
  const unseen = request.encode({ ...mail.home, ...removal, maxWaitMs: 0 });
  const remove = () =>
    cluster.client("root").call(mail.broker.address, name, unseen, { deadlineMs });
  assertEquals((await assertRejects(remove, TrilogError)).code, "unauthorized", "it is not noted");
  assertEquals(served(broker.process.rpc, "peers"), BROKER_PEERS);
  for (const method of methods) await refuses(cluster, broker.address, method);
});
