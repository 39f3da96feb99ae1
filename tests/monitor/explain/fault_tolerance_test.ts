/**
 * These tests check when any one server can fail, and that the cluster status and the findings
 * agree about it.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { type ClusterStatus, COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { statusLines, statusObject } from "../../../lib/cli/shared/cluster_view.ts";
import { momentOf } from "../../../lib/monitor/dashboard/history_records.ts";
import { CLUSTER_STATES } from "../../../lib/monitor/explain/cluster_state.ts";
import { groupsAwaiting } from "../../../lib/monitor/explain/reports/catching_up.ts";
import { type Contact, evidenceOf, isProblem } from "../../../lib/monitor/explain/evidence.ts";
import { faultToleranceOf } from "../../../lib/monitor/explain/reports/fault_tolerance.ts";
import { explainLoss } from "../../../lib/monitor/explain/reports/predicted_loss.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

const ALL = ["r-s1", "r-s2", "r-s3"];
const on = (replicas: string[], voters = replicas) =>
  partition({ leader: replicas[0], replicas, voters });

/** Returns the status of `count` servers, of which `voters` are voting managers. */
function servers(count: number, voters: number, more: Partial<ClusterStatus> = {}): ClusterStatus {
  const ids = Array.from({ length: count }, (_, at) => `s${at + 1}`);
  const roleAt = (at: number) => at === 0 ? "leader" : at < voters ? "follower" : "learner";
  return cluster({
    managers: ids.map((id, at) => manager(id, { role: roleAt(at) })),
    brokers: ids.map((id) => broker(id, { address: `${id}:9001` })),
    partitions: [on(ALL)],
    ...more,
  });
}

function reasonOf(status: ClusterStatus, contact: Partial<Contact> = {}, heardWithinMs?: number) {
  const contacts = new Map(status.brokers.map(({ id }) => [
    id,
    { failure: null, ageMs: 0, freeBytes: null, ...(id === "s2" ? contact : {}) },
  ]));
  return faultToleranceOf(evidenceOf(status, { contacts }), heardWithinMs).reason;
}

Deno.test("too few voters among the managers or in any partition keep a cluster from being HEALTHY", () => {
  const coordinator = { ...on(["r-s1", "r-s2"], ["r-s1"]), topic: COORDINATOR_TOPIC };
  const cases = [
    [servers(3, 1), "the managers"],
    [servers(3, 3, { partitions: [on(["r-s1", "r-s2"], ["r-s1"])] }), "1 of 1 partition"],
    [servers(3, 3, { partitions: [on(ALL, ["r-s1"])] }), "1 of 1 partition"],
    [servers(3, 3, { partitions: [on(ALL), coordinator] }), "1 of 2 partitions"],
    [servers(2, 1, { partitions: [] }), "the managers"],
  ] as const;
  for (const [status, groups] of cases) {
    const text = `first server (s1) must not fail yet: it is the only voter for ${groups}`;
    assertStringIncludes(statusLines(status, false, 80)[0], `BUSY: the ${text};`);
    const { state, faultTolerance } = statusObject(status, false);
    assertEquals([CLUSTER_STATES[state], faultTolerance.anyServerMayFail], [0, false]);
    assertEquals(momentOf(evidenceOf(status)).said, ["busy", `The ${text}`]);
    for (const subject of ["cluster", "s1"]) {
      assertEquals(explainSubject(subject, evidenceOf(status))[0].text, `The ${text}`);
    }
  }
});

Deno.test("a single server and a single manager are healthy, although they must not fail", () => {
  const lone = servers(1, 1, { partitions: [on(["r-s1"])] });
  const single = cluster({ managers: [manager("m1", { role: "leader" })] });
  assertEquals([lone, single].map((one) => statusObject(one, false).state), ["healthy", "healthy"]);
  assertEquals([lone, single].map((one) => reasonOf(one)), [
    "s1 is the only server; two more have to join",
    "m1 must not fail: three voting managers are needed",
  ]);
});

Deno.test("the brokers of --cores count as their server", () => {
  const withCores = (status: ClusterStatus) => ({
    ...status,
    brokers: [...status.brokers, broker("s1-2"), broker("s1-3")],
  });
  const partitions = [on(["r-s1-2"]), on(["r-s1-3"])];
  const lone = withCores(servers(1, 1, { partitions }));
  assertEquals(statusObject(lone, false).state, "healthy");
  assertEquals(reasonOf(lone), "s1 is the only server; two more have to join");
  const growing = withCores(servers(3, 3, { partitions }));
  assertStringIncludes(reasonOf(growing)!, "the first server (s1) must not fail yet");
  const [worst] = explainLoss(["s1"], evidenceOf(growing));
  assertStringIncludes(worst.text, "2 of 2 partitions would have no majority");
  const unregistered = withCores(
    servers(3, 3, { brokers: lone.brokers.slice(0, 1), partitions: [] }),
  );
  assertStringIncludes(reasonOf(unregistered)!, "there are brokers on 1");
});

Deno.test("a voter counts only if it responds, is intact and has caught up", () => {
  const three = servers(3, 3);
  const changed = (more: object) => servers(3, 3, { partitions: [{ ...on(ALL), ...more }] });
  const behind = (entries: number) => ({
    replicaLags: [{ group: "p/1/0@1", replicaId: "r-s3", entries }],
  });
  assertEquals([reasonOf(three), reasonOf(three, behind(200))], [null, null]);
  assertEquals(reasonOf(three, behind(5_000)), "s3 is catching up");
  assertEquals(reasonOf(three, { failure: "Connection refused" }), "s2 does not answer");
  assertEquals(reasonOf(three, { freeBytes: 0 }), "the disk of s2 is full");
  assertStringIncludes(reasonOf(three, {}, 100)!, "s2 has not been in contact yet");
  assertEquals(reasonOf(changed({ quarantined: ["r-s3"] })), "s3 has a damaged replica");
  assertStringIncludes(reasonOf(changed({ voters: ["r-s1", "r-s2", "r-old"] }))!, "lost disk");
  assertStringIncludes(reasonOf(changed({ leader: null }))!, "1 partition has no leader");
});

Deno.test("a missing server matters only if one more failure would lose a majority", () => {
  const refused = { failure: "Connection refused" };
  const partitions = [on(["r-s1", "r-s3", "r-s4"])];
  assertEquals(reasonOf(servers(5, 5, { partitions }), refused), null);
  assertEquals(reasonOf(servers(5, 3, { partitions }), refused), "s2 does not answer");
});

const FIVE = ["r-s1", "r-s2", "r-s3", "r-s4", "r-s5"];
const FAULTS: Readonly<Record<string, (id: string) => Record<string, Partial<Contact>>>> = {
  refused: (id) => ({ [id]: { failure: "Connection refused" } }),
  emptied: (id) => ({ [id]: { identities: { manager: "new-m", broker: "new-b" } } }),
  full: (id) => ({ [id]: { disk: { isFull: true, usedRatio: 1 } } }),
  behind: (id) => ({ [`about ${id}`]: { replicaLags: [lagOf(id, 5_000)] } }),
  unconfirmed: (id) => ({ [`about ${id}`]: { replicaLags: [lagOf(id, null)] } }),
};

function lagOf(id: string, entries: number | null) {
  return { group: "p/1/0@1", replicaId: `r-${id}`, entries };
}

function evidenceWith(status: ClusterStatus, reports: Record<string, Partial<Contact>>) {
  const names = [...status.brokers.map(({ id }) => id), ...Object.keys(reports)];
  const contacts = new Map(
    names.map((id) => [id, { failure: null, ageMs: 0, freeBytes: null, ...reports[id] }]),
  );
  return evidenceOf(status, { contacts });
}

Deno.test("with three and five voters, each fault uses up one tolerable failure, also for --if-down", () => {
  const faults = [() => ({}), ...Object.values(FAULTS)];
  for (const voters of [ALL, FIVE]) {
    const status = servers(voters.length, voters.length, { partitions: [on(voters)] });
    const pairs = faults.flatMap((first) => faults.map((second) => [first, second]));
    for (const [first, second] of pairs) {
      const reports = { ...first("s2"), ...second("s3") };
      const evidence = evidenceWith(status, reports);
      const expected = Math.max(0, (voters.length - 1) / 2 - Object.keys(reports).length);
      const what = `${voters.length} voters with ${JSON.stringify(reports)}`;
      assertEquals(faultToleranceOf(evidence).tolerableFailures, expected, what);
      const mayStop = (...names: string[]) => !explainLoss(names, evidence).some(isProblem);
      assertEquals(mayStop("s1"), expected >= 1, what);
      if (voters === FIVE) assertEquals(mayStop("s1", "s5"), expected >= 2, what);
    }
  }
});

Deno.test("a leader without metrics proves nothing about its followers", () => {
  const evidence = evidenceWith(servers(3, 3), { s1: { lacksMetrics: true } });
  const reason = "s1 has not reported how far its followers are";
  assertEquals(faultToleranceOf(evidence).reason, reason);
  assertStringIncludes(explainLoss(["s2"], evidence)[0].text, reason);
});

Deno.test("the status says how many servers may fail, which the weakest group decides", () => {
  const lineOf = (status: ClusterStatus) => statusLines(status, false, Infinity)[2];
  assertEquals(
    [[on(FIVE)], [on(FIVE), on(FIVE, ALL)]].map((partitions) =>
      lineOf(servers(5, 5, { partitions }))
    ),
    ["servers: any 2 may fail", "servers: any 1 may fail"],
  );
  assertEquals(lineOf(servers(5, 3, { partitions: [on(FIVE)] })), "servers: any 1 may fail");
  assertStringIncludes(lineOf(servers(1, 1)), "none may fail, because s1 is the only server");
});

Deno.test("a server awaits only the groups that need it and still have a majority", () => {
  const awaited = (status: ClusterStatus, reports = {}) =>
    groupsAwaiting("r-s3", evidenceWith(status, reports), 10_000);
  const withPartition = (one: object, count = 3) => servers(count, 3, { partitions: [one] });
  assertEquals(awaited(servers(3, 3), FAULTS.refused("s2")), 0);
  assertEquals(awaited(servers(3, 3), FAULTS.behind("s3")), 1);
  assertEquals(awaited(servers(3, 3), FAULTS.unconfirmed("s3")), 1);
  assertEquals(awaited(withPartition({ ...on(ALL), leader: null })), 1);
  assertEquals(awaited(withPartition(on(ALL, ["r-s1", "r-s2", "r-old"]))), 1);
  assertEquals(awaited(withPartition(on(ALL, ["r-s1", "r-older", "r-old"]))), 0);
  assertEquals(awaited(withPartition(on(ALL, ["r-s1", "r-s2", "r-s4"]), 4)), 0);
  // The status omits the identity that this manager replaces.
  assertEquals(awaited(servers(3, 2)), 1);
  assertEquals(groupsAwaiting("r-s4", evidenceWith(servers(4, 3), {}), 10_000), 0);
  const two = servers(2, 1, { partitions: [on(["r-s1", "r-s2"], ["r-s1"])] });
  assertEquals(groupsAwaiting("r-s2", evidenceWith(two, {}), 10_000), 0);
});

Deno.test("explain warns of --join lists that could not bootstrap a cluster", () => {
  const warningOf = (...lists: string[]) => {
    const reports = lists.map((list, at) => [
      `s${at + 1}`,
      { joinList: [...list].map((number) => `s${number}:9001`) },
    ]);
    return explainSubject(
      "cluster",
      evidenceWith(servers(lists.length, 3), Object.fromEntries(reports)),
    )
      .find(({ code }) => code === "join_lists_differ");
  };
  for (const lists of [["123", "123", "123"], ["", "1", "1"], ["123", "123", "123", "12"]]) {
    assertEquals(warningOf(...lists), undefined, lists.join());
  }
  for (const lists of [["129", "129", "12"], ["123", "123", "12"], ["23", "13", "12"]]) {
    assertStringIncludes(warningOf(...lists)!.advice!, "--join s1:9001,s2:9001,s3:9001");
  }
});
