/** These tests check the advice and the refusals after three of five servers have been lost. */

import { assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { labelledMetric } from "../../../lib/base/metric_catalog.ts";
import { waitingText } from "../../../lib/cli/cluster/partition_recovery.ts";
import { requireNoUnregisteredSurvivor } from "../../../lib/cli/cluster/unregistered_survivors.ts";
import { explainCluster } from "../../../lib/monitor/explain/cluster.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { impairmentsOf } from "../../../lib/monitor/explain/findings/fitness_findings.ts";
import { outageOf } from "../../../lib/monitor/explain/findings/outage.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

const NAMES = ["s1", "s2", "s3", "s4", "s5"];
const IDS = NAMES.map((name) => `r-${name}`);
const ANSWERS = { failure: null, ageMs: 0, freeBytes: null };

/** Returns a recovered cluster in which only the `live` servers have managers. */
function recovered(live, placement = { replicas: IDS, voters: IDS }) {
  return cluster({
    version: 1_000_000_110,
    replicaCount: 5,
    managers: live.map((id, at) =>
      manager(id, { address: `${id}:1`, replicaId: `m-${id}`, role: at ? "follower" : "leader" })
    ),
    brokers: NAMES.map((id) => broker(id, { address: `${id}:1`, alive: live.includes(id) })),
    partitions: [partition({ ...placement, leader: "r-s4" })],
  });
}

function findingAbout(id, status, observations = {}) {
  return explainCluster(evidenceOf(status, observations)).find(({ subject }) => subject === id);
}

Deno.test("a lost server is replaced by an empty one that joins the survivors", () => {
  const status = recovered(["s4", "s5"]);
  for (const directories of [new Map(), new Map([["s1", "/d/broker"]])]) {
    assertEquals(
      findingAbout("s1", status, { directories }).command,
      "trilog server --id s1 --listen s1:1 --join s4:1,s5:1 --data EMPTY_DIR",
    );
  }
  const separate = { directories: new Map([["s1", "/d/b1"]]) };
  assertMatch(findingAbout("s1", status, separate).command, /^trilog broker/);
  assertMatch(findingAbout("s1", { ...status, version: 110 }).command, /^trilog broker/);
});

Deno.test("after a recovery, no finding advises starting a lost server as it is", () => {
  const adviceIn = (status) =>
    explainCluster(evidenceOf(status)).map(({ text, advice }) => `${text} ${advice}`).join("\n");
  const plainStart = /Starting|Restart/;
  for (const live of [["s4"], ["s4", "s5"]]) {
    const status = recovered(live);
    assertNotMatch(adviceIn(status), plainStart);
    assertMatch(outageOf(evidenceOf(status)).text, /only without the old manager\/ directory/);
    assertMatch(adviceIn({ ...status, version: 110 }), plainStart);
  }
});

Deno.test("after a recovery, a member that was merely stopped is started as it is", () => {
  const ids = ["r-s1", "r-s4", "r-s5"];
  const status = cluster({
    ...recovered(["s4"]),
    managers: ["s4", "s5", "s6"].map((id, at) =>
      manager(id, { address: `${id}:1`, replicaId: `m-${id}`, role: at ? "follower" : "leader" })
    ),
    brokers: ["s1", "s4", "s5", "s6"].map((id) =>
      broker(id, { address: `${id}:1`, alive: ["s4", "s6"].includes(id) })
    ),
    partitions: [partition({ replicas: ids, voters: ids, leader: "r-s4" })],
  });
  assertMatch(outageOf(evidenceOf(status)).text, /Starting s5 is enough$/);
});

Deno.test("a survivor that has kept its old manager is told to move it away", () => {
  const contacts = new Map([["s5", { ...ANSWERS, identities: { broker: "r-s5", manager: "x" } }]]);
  const { text, advice } = findingAbout("s5", recovered(["s4"]), { contacts });
  assertMatch(text, /still runs the manager from before/);
  assertMatch(advice, /move manager\/ out of its data directory but keep broker\//);
});

Deno.test("a recovery is refused only if a dead holder of the partition answers as itself", async () => {
  const check = (identity, status = recovered(["s4"])) =>
    requireNoUnregisteredSurvivor(
      status,
      status.partitions,
      (address) =>
        address === "s5:1"
          ? Promise.resolve({
            families: [labelledMetric("trilog_identity_info", [[["broker", identity], 1]])],
          })
          : Promise.reject(new TrilogError("unavailable", "Connection refused")),
    );
  await assertRejects(() => check("r-s5"), TrilogError, "s5 counts as dead but still runs");
  await check("r-new");
  await check("r-s5", recovered(["s4", "s5"]));
  await check("r-s5", recovered(["s4"], { replicas: IDS.slice(1, 4), voters: IDS.slice(1, 4) }));
});

Deno.test("an only voter that waits for a dead broker is not told that waiting is enough", () => {
  const placement = { replicas: ["r-s4", "r-s5", "r-s1"], voters: ["r-s4"], epoch: 2 };
  const findings = explainCluster(evidenceOf(recovered(["s4", "s1", "s2", "s3"], placement)));
  const withCode = (wanted) => findings.find(({ code }) => code === wanted);
  assertMatch(withCode("cluster_growing").advice, /cannot add a voting replica without s5/);
  assertNotMatch(withCode("replicas_not_raised").text, /may fail/);
});

Deno.test("writes count as stopped by disks without space only once the brokers refuse data", () => {
  const outage = (isFull) => {
    const contact = { ...ANSWERS, freeBytes: 0, disk: { isFull } };
    const contacts = new Map([["s3", contact], ["s4", contact]]);
    return outageOf(evidenceOf(recovered(["s4", "s1", "s3", "s5"]), { contacts }));
  };
  assertEquals(outage(false), null);
  const contacts = new Map([["s3", { ...ANSWERS, freeBytes: 0, disk: { isFull: false } }]]);
  assertEquals(impairmentsOf({ contacts }), [{
    level: "trouble",
    text: "the disk of s3 has no free space",
  }]);
  assertMatch(outage(true).text, /^Writes have stopped.*the disks of s3 and s4 are full/);
});

Deno.test("a partition whose survivor has not copied its log is unavailable, and needs space", () => {
  const waiting = partition({ epoch: 2, leader: null, voters: [], replicas: IDS.slice(2) });
  const status = { ...recovered(NAMES), partitions: [waiting] };
  const name = `${waiting.topic}/${waiting.partition}`;
  const { code, text, advice } = findingAbout(name, status);
  assertEquals(code, "partition_unavailable");
  assertMatch(text, /no leader until s3 has copied/);
  assertMatch(advice, /enlarge the disk, or move the directories set-aside-/);
  assertMatch(waitingText(waiting, status), /s3 to copy .* disk space/);
  const withoutSurvivor = { ...recovered(["s4", "s5"]), partitions: [waiting] };
  assertMatch(findingAbout(name, withoutSurvivor).advice, /^Restart s3/);
  const created = { ...status, partitions: [{ ...waiting, epoch: 1 }] };
  assertEquals(findingAbout(name, created).code, "partition_changing");
});

Deno.test("the advice on a full disk begins with the old files only after a recovery", () => {
  const contacts = new Map([["s4", { ...ANSWERS, freeBytes: 1_000 }]]);
  const adviceIn = (epoch) =>
    findingAbout("s4", recovered(NAMES, { replicas: IDS, voters: IDS, epoch }), { contacts })
      .advice;
  assertMatch(adviceIn(2), /^If the old files .* set-aside-/);
  assertNotMatch(adviceIn(1), /set-aside/);
});

Deno.test("survivors may list the lost servers in --join until those are removed", () => {
  const contact = { ...ANSWERS, joinList: NAMES.map((id) => `${id}:1`) };
  const contacts = new Map([["s4", contact], ["s5", contact]]);
  const warns = (status) =>
    explainCluster(evidenceOf(status, { contacts })).some(({ code }) =>
      code === "join_lists_differ"
    );
  const status = recovered(["s4", "s5"]);
  assertEquals(warns(status), false);
  assertEquals(warns({ ...status, brokers: status.brokers.slice(3) }), true);
});
