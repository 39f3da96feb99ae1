/** Explanations of clusters in known states. */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import type { ClusterStatus } from "../../../lib/queue/protocol/mod.ts";
import { explainCluster } from "../../../lib/tools/explain/cluster.ts";
import { startBroker } from "../../../lib/tools/explain/commands.ts";
import {
  type Contact,
  type Evidence,
  evidenceOf,
  type Finding,
} from "../../../lib/tools/explain/evidence.ts";
import type { AskServer } from "../../../lib/tools/explain/reading.ts";
import { readStuck } from "../../../lib/tools/explain/stuck.ts";
import { healthOfTopics } from "../../../lib/tools/explain/topic_health.ts";
import { explainLoss, explainSubject } from "../../../lib/tools/explain/subjects.ts";
import { findingLines } from "../../../lib/tools/explain/wording.ts";
import { broker, cluster, manager, partition } from "../../queue/manager/status_fixture.ts";

const leader = manager("m1", { role: "leader", behind: null, lastHeardMs: null });
const managers = [leader, manager("m2"), manager("m3")];

const BOOTSTRAP = "--bootstrap m1:9001,m2:9001,m3:9001";

function evidence(more: Partial<ClusterStatus> = {}, rest: Partial<Evidence> = {}): Evidence {
  return evidenceOf(cluster({ managers, ...more }), { ageMs: 40, ...rest });
}

const DEAD = { alive: false, lastHeartbeatMs: 14_000 };
const RECOVER = `trilog cluster recover logs/0 --dry-run ${BOOTSTRAP}`;
const START_B2 =
  "trilog broker --id b2 --listen b2:9101 --managers m1:9001,m2:9001,m3:9001 --data DIR";

/** Contacts by server: it answered, except as it is given. */
function asked(servers: Readonly<Record<string, Partial<Contact>>>): Map<string, Contact> {
  const answered = { failure: null, ageMs: 300, freeBytes: null };
  return new Map(Object.entries(servers).map(([id, more]) => [id, { ...answered, ...more }]));
}

const texts = (findings: readonly Finding[]) => findings.map(({ level, text }) => [level, text]);
const refused = (...ids: string[]): ReadonlyMap<string, Contact> =>
  new Map(ids.map((id) => [id, { failure: "Connection refused", ageMs: 300, freeBytes: null }]));

Deno.test("a cluster that is well is one finding", () => {
  const [finding, ...more] = explainCluster(evidence());
  assertEquals([finding.level, more.length], ["fine", 0]);
  const [empty] = explainCluster(evidence({ partitions: [] }));
  assertStringIncludes(empty.text, "there is no topic yet");
  assertStringIncludes(empty.command!, "topic create");
});

Deno.test("a broker that refuses connections is suspect before its heartbeats are missed", () => {
  const [finding] = explainCluster(evidence({}, { contacts: refused("b2") }));
  assertEquals([finding.level, finding.subject, finding.ageMs], ["suspect", "b2", 300]);
  assertStringIncludes(finding.fact, "Connection refused");
});

Deno.test("a server that runs and is not heard is neither to be started nor to be replaced", () => {
  const contacts = asked({ m2: {}, b2: {} });
  const silent = { lastHeardMs: 14_000 };
  const found = evidence({
    managers: [leader, manager("m2", silent), manager("m3")],
    brokers: [broker("b1"), broker("b2", DEAD), broker("b3")],
  }, { contacts });
  const [ofManager] = explainSubject("m2", found);
  assertStringIncludes(
    ofManager.text,
    "Manager m2 runs, and m1 does not hear it; 2 others are left",
  );
  const [ofBroker] = explainSubject("b2", found);
  for (const { advice, command } of [ofManager, ofBroker]) {
    assertStringIncludes(advice!, "Check the network between it and the managers");
    assertEquals(command, null);
  }
});

Deno.test("a disk that is almost full is suspect, and a full one is trouble", () => {
  const first = (freeBytes: number) =>
    explainCluster(evidence({}, { contacts: asked({ b2: { freeBytes } }) }))[0];
  const levels = [2 ** 31, 2 ** 29, 0].map((freeBytes) => first(freeBytes).level);
  assertEquals(levels, ["fine", "suspect", "trouble"]);
  const finding = first(300 * 2 ** 20);
  assertStringIncludes(finding.text, "The disk of b2 has 300MiB left");
  assertStringIncludes(finding.command!, "topic alter");
});

Deno.test("groups that will miss messages are named, one finding for each topic", () => {
  const beyond = { kind: "beyond_end", group: "g", topic: "t", partition: 0, count: 10 } as const;
  const lost = { ...beyond, kind: "losses", topic: "u" } as const;
  const contacts = asked({ b2: { groups: [beyond, { ...beyond, partition: 1 }, lost] } });
  const findings = explainCluster(evidence({}, { contacts }));
  assertEquals(findings.map(({ level }) => level), ["suspect", "busy"]);
  assertStringIncludes(findings[0].text, "beyond the end of t/0 and t/1, and skips the next 20");
  assertEquals(findings[0].command, "trilog group reset g --topic t --to latest");
  assertStringIncludes(findings[1].text, "yet to pass messages of u/0");
});

Deno.test("messages are not to be deleted for the disk of a manager", () => {
  const contacts = asked({ m2: { freeBytes: 2 ** 29 } });
  const [{ subject, advice, command }] = explainCluster(evidence({}, { contacts }));
  assertEquals([subject, advice, command], ["m2", "Make room on it", null]);
});

Deno.test("a broker with a damaged replica is not to be started again", () => {
  const advice = (...quarantined: string[]) => {
    const partitions = [partition({ quarantined })];
    const finding = explainCluster(evidence({ partitions })).find(({ advice }) => advice !== null)!;
    return [finding.advice, finding.command];
  };
  const [text, command] = advice("r-b2");
  assertStringIncludes(text!, "copies its damaged replica again by itself");
  assertEquals(command, null);
  const [lost, recover] = advice("r-b2", "r-b3");
  assertStringIncludes(lost!, "the logs of the missing replicas are damaged");
  assertEquals(recover, RECOVER);
});

Deno.test("a dead broker names its partitions, and one without a majority how to recover it", () => {
  const one = evidence({ brokers: [broker("b1"), broker("b2", DEAD), broker("b3")] });
  assertEquals(texts(explainCluster(one)), [
    [
      "trouble",
      "Broker b2 is dead; writes go on, and another failure would stop them for 1 of 1 partitions",
    ],
  ]);
  const two = evidence({ brokers: [broker("b1"), broker("b2", DEAD), broker("b3", DEAD)] });
  const lost = explainSubject("logs/0", two)[0];
  assertEquals(
    lost.text,
    "logs/0 has no majority: 2 of 3 replicas are needed, and b2 and b3 are missing",
  );
  assertEquals(lost.command, RECOVER);
});

Deno.test("a partition that lost a majority in the middle of a move is not on its way", async () => {
  const former = ["r-b1", "r-b2", "r-b3"];
  const next = ["r-b1", "r-b4", "r-b5"];
  const logs: Record<string, readonly (readonly string[])[]> = { b1: [next, former], b2: [former] };
  const askServer = ((address: string) => {
    const quorums = logs[address.slice(0, 2)];
    if (quorums === undefined) return Promise.reject(new Error("no such partition"));
    const lastIndex = quorums.length;
    return Promise.resolve({ lastTerm: 1, lastIndex, committedOffset: 5, endOffset: 5, quorums });
  }) as unknown as AskServer;
  const look = async (...alive: string[]) => {
    const brokers = alive.map((id) => broker(id));
    const moving = partition({ voters: former, replicas: next });
    const found = evidence({ brokers, partitions: [moving] });
    const stuck = await readStuck(found.status, askServer);
    return explainCluster({ ...found, stuck }).find(({ subject }) => subject === "logs/0")!;
  };
  // b4 and b5 have other identities since they lost their files.
  const { level, text, fact, advice, command } = await look("b1", "b2", "b3");
  assertStringIncludes(advice!, "Start the missing brokers again on their data");
  assertEquals([level, command], ["trouble", RECOVER]);
  assertEquals(
    text,
    "logs/0 has no majority in the middle of a move: 2 of 3 replicas are needed, and 2 " +
      "replicas whose data is gone are missing",
  );
  assertStringIncludes(fact, "the log of b1 names these replicas");
  const going = await look("b1", "b2", "b3", "b4", "b5");
  assertEquals([going.level, going.command], ["busy", null]);
  assertStringIncludes(going.text, "replicas on the way from b1, b2 and b3 to b1, b4 and b5");
});

Deno.test("of managers that do not answer only the others count as left", () => {
  const said = (...ids: string[]) =>
    texts(explainCluster(evidence({}, { contacts: refused(...ids) })));
  assertEquals(said("m2"), [
    ["suspect", "Manager m2 does not answer; 2 others are left and 2 are needed"],
  ]);
  assertEquals(said("m2", "m3"), [
    ["trouble", "Manager m2 does not answer; 1 other is left and 2 are needed"],
    ["trouble", "Manager m3 does not answer; 1 other is left and 2 are needed"],
  ]);
});

Deno.test("a command is advised only where it can do what is needed", () => {
  const advice = (...alive: string[]) => {
    const brokers = [broker("b2", DEAD), ...alive.map((id) => broker(id))];
    const found = evidence({ brokers });
    const [{ advice, command }] = explainSubject("b2", found);
    return [advice, command, explainLoss(["b1", "b3"], found)[0].advice];
  };
  assertEquals(advice("b1", "b3"), [
    "Start b2 again on its data",
    START_B2,
    "Stop them one at a time",
  ]);
  const [toRebuild, drain, toStop] = advice("b1", "b3", "b4", "b5", "b6");
  assertStringIncludes(toRebuild!, "To rebuild its replicas on other brokers");
  assertEquals(drain, `trilog cluster drain b2 ${BOOTSTRAP}`);
  assertStringIncludes(toStop!, "or move replicas of logs to other brokers first");
});

const LIKES = {
  gone: { failure: "Connection refused", freeBytes: 2 ** 40 },
  silent: { failure: "it did not answer in time", freeBytes: 2 ** 40 },
  full: { freeBytes: 4_096 },
  fine: { freeBytes: 2 ** 40 },
};

/** The first sentences that are said of three brokers, what each is like, and the partitions. */
function effect(
  likes: Readonly<Record<string, keyof typeof LIKES>>,
  partitions = [partition(), partition({ partition: 1 })],
): string {
  const contacts = asked(
    Object.fromEntries(Object.entries(likes).map(([id, like]) => [id, LIKES[like]])),
  );
  const brokers = Object.entries(likes).map(([id, like]) =>
    broker(id, { lastHeartbeatMs: like === "silent" ? 1_600 : 400 })
  );
  return explainCluster(evidence({ brokers, partitions }, { contacts }))[0].text;
}

Deno.test("an outage comes first, with the least that ends it", () => {
  const stopped = "Writes have stopped for 2 of 2 partitions: ";
  assertEquals(
    effect({ b1: "fine", b2: "gone", b3: "gone" }),
    `${stopped}b2 and b3 are gone. Starting either is enough`,
  );
  assertEquals(
    effect({ b1: "silent", b2: "gone", b3: "fine" }),
    `${stopped}b2 is gone and b1 does not answer. Bringing back either is enough`,
  );
  const rotten = [partition({ quarantined: ["r-b2"] }), partition({ partition: 1 })];
  assertEquals(
    effect({ b1: "fine", b2: "fine", b3: "full" }, rotten),
    "Writes have stopped for 1 of 2 partitions: the disk of b3 is full and the log on b2 is " +
      "damaged. Making room on b3 is enough",
  );
  assertEquals(
    effect({ b1: "fine", b2: "fine", b3: "fine" }, [partition({ quarantined: ["r-b2", "r-b3"] })]),
    "Writes have stopped for 1 of 1 partitions: the logs on b2 and b3 are damaged. What is left " +
      "of them can be recovered",
  );
  assertEquals(
    effect({ b1: "fine", b2: "fine", b3: "fine" }, [partition({ leader: null })]),
    "Writes have stopped for 1 of 1 partitions: there is no leader, and the replicas elect one",
  );
  assertStringIncludes(effect({ b1: "gone", b2: "fine", b3: "fine" }), "Broker b1 may be down");
});

Deno.test("where no broker can be reached from here, the managers' word counts", () => {
  const finding = effect({ b1: "gone", b2: "gone", b3: "gone" });
  assertStringIncludes(finding, "Broker b1 may be down");
});

Deno.test("the causes follow the outage, each with a whole command", () => {
  const contacts = asked({ b1: {}, b2: LIKES.gone, b3: LIKES.silent });
  const stopped = broker("b3", { lastHeartbeatMs: 1_600 });
  const brokers = [broker("b1"), broker("b2"), stopped];
  const [, second, third] = explainCluster(evidence({ brokers }, { contacts }));
  const [busy] = explainCluster(evidence({}, { contacts }));
  assertStringIncludes(busy.text, "may be down", "it may only be slow: its heartbeats come");
  assertEquals([second.level, second.text], [
    "trouble",
    "Broker b2 does not answer; it leads 1 partition and holds 2 replicas",
  ]);
  assertEquals(second.command, START_B2);
  assertEquals(third.command, "pkill -CONT -f 'broker --id b3 '");
  assertStringIncludes(third.advice!, "stopped or hangs");
});

Deno.test("a topic is explained by its partitions and the brokers that hold them", () => {
  const late = broker("b4", { lastHeartbeatMs: 5_000 });
  const brokers = [broker("b1"), broker("b2"), broker("b3"), late];
  const partitions = [partition(), partition({ partition: 1 }), partition({ topic: "other" })];
  const level = (more: Partial<ClusterStatus>) =>
    texts(explainSubject("logs", evidence({ brokers, partitions, ...more })));
  assertEquals(level({}), [
    ["fine", "logs is well: all 2 partitions have leaders and their replicas"],
  ]);
  const one = partition({ partition: 1, leader: null, voters: [] });
  assertEquals(level({ partitions: [partition(), one] }), [
    ["busy", "logs/1 has no leader yet: its replicas are being made"],
  ]);
  const [[, silent]] = level({
    brokers: [broker("b1", { lastHeartbeatMs: 5_000 }), ...brokers.slice(1)],
  });
  assertStringIncludes(String(silent), "Broker b1 may be down");
});

Deno.test("partitions with one reason are one finding", () => {
  const starting = (at: number) => partition({ partition: at, leader: null, voters: [] });
  const partitions = Array.from({ length: 9 }, (_, at) => starting(at));
  const [finding] = explainCluster(evidence({ partitions }));
  const names = "logs/0, logs/1, logs/2, logs/3 and 5 more";
  assertStringIncludes(finding.text, `${names} have no leader yet`);
  assertEquals(finding.level, "busy");
});

const stale = (...gone: string[]) => evidence({}, { stale: true, contacts: refused(...gone) });

Deno.test("without a majority of the managers nothing else is claimed", () => {
  const [{ text, fact }, ...more] = explainSubject("b2", stale("m2", "m3"));
  assertEquals(more, []);
  assertStringIncludes(text, "2 of 3 are needed");
  assertStringIncludes(text, "Producing and consuming go on");
  const [worse] = explainCluster(stale("m2", "m3", "b2"));
  assertStringIncludes(worse.text, "for a majority have stopped, too");
  const reasons = "m2 (m2:9001) cannot be asked: Connection refused; m3 (m3:9001) cannot be asked";
  assertStringIncludes(fact, reasons);
});

Deno.test("managers that can elect a leader are not to be recovered with loss", () => {
  const advised = (...ids: string[]) => {
    const [{ fact, command }] = explainCluster(stale(...ids));
    return [fact, command];
  };
  assertEquals(
    advised("m2", "m3")[1],
    "trilog manager --id m2 --listen m2:9001 --peers m1=m1:9001,m2=m2:9001,m3=m3:9001 --data DIR",
  );
  const [fact, command] = advised("m3");
  assertStringIncludes(fact!, "Connection refused; the other managers answer, and elect no leader");
  assertEquals(command, null);
  assertEquals(advised(), ["the managers answer, and elect no leader", null]);
});

Deno.test("a replica that is behind is named with its distance", () => {
  const progress = new Map([["logs/0", [
    { replicaId: "r-b2", behind: 5_000, silentMs: 90 },
    { replicaId: "r-b3", behind: 3, silentMs: 10 },
  ]]]);
  assertEquals(texts(explainSubject("logs/0", evidence({}, { progress }))), [
    ["suspect", "The replica on b2 is 5,000 log records behind"],
  ]);
  const level = new Map([["logs/0", [{ replicaId: "r-b2", behind: 0, silentMs: 90 }]]]);
  const [{ fact }] = explainSubject("logs/0", evidence({}, { progress: level }));
  assertEquals(fact, "b1 says that no replica is behind");
});

Deno.test("what would stop without some servers", () => {
  const voters = ["r-b1", "r-b3", "r-b4"];
  const partitions = [partition(), partition({ partition: 1, replicas: voters, voters })];
  const brokers = ["b1", "b2", "b3", "b4"].map((id) => broker(id));
  const found = evidence({ partitions, brokers });
  assertEquals(texts(explainLoss(["b2", "b3"], found)), [
    ["trouble", "1 of 2 partitions would have no majority and stop: logs/0"],
  ]);
  assertEquals(texts(explainLoss(["b1"], found)), [
    ["busy", "2 partitions would elect another leader within a second"],
    ["fine", "Every partition would keep a majority and go on"],
  ]);
  // The managers take b3 for alive, and it refuses connections.
  assertEquals(texts(explainLoss(["b2"], { ...found, contacts: refused("b3") })), [
    ["trouble", "1 of 2 partitions would have no majority and stop: logs/0"],
  ]);
  assertEquals(explainLoss(["m2"], found)[0].level, "fine");
  assertEquals(explainLoss(["m2", "m3"], found)[0].level, "trouble");
  assertThrows(() => explainLoss(["b9"], found), Error, "b9");
});

Deno.test("unknown subjects are refused by name, and lines keep to the width", () => {
  assertThrows(() => explainSubject("logs/7", evidence()), Error, "logs/7");
  assertThrows(() => explainSubject("b9", evidence()), Error, "b9");
  const lines = findingLines(explainCluster(evidence()), 40);
  assert(lines.every((line) => line.length <= 40), lines.join("\n"));
});

Deno.test("a topic is writable, one failure from stopping, or stopped", () => {
  const health = (...gone: string[]) => {
    const contacts = new Map([...asked({ b1: {} }), ...refused(...gone)]);
    return healthOfTopics(evidence({}, { contacts })).get("logs");
  };
  assertEquals([health(), health("b2"), health("b2", "b3")], [
    { partitions: 1, weak: 0, stopped: 0 },
    { partitions: 1, weak: 1, stopped: 0 },
    { partitions: 1, weak: 0, stopped: 1 },
  ]);
});

Deno.test("the command for a broker is whole, also where it is a part of a server", () => {
  const start = (address: string, directory?: string) =>
    startBroker({ managers }, broker("b2", { address }), directory);
  assertEquals(
    start("b2:9101", "/srv/my data"),
    "trilog broker --id b2 --listen b2:9101 --managers m1:9001,m2:9001,m3:9001 " +
      "--data '/srv/my data'",
  );
  assertEquals(
    start("m2:9001", "/srv/trilog/broker"),
    "trilog server --listen m2:9001 --join m1:9001,m3:9001 --data /srv/trilog",
  );
});

Deno.test("beside a full disk a damaged log is a cause that heals by itself", () => {
  const contacts = asked({ b2: LIKES.fine, b3: { freeBytes: 0 } });
  const partitions = [partition({ quarantined: ["r-b2"] })];
  const [, full, damaged] = explainCluster(evidence({ partitions }, { contacts }));
  assertStringIncludes(full.text, "The disk of b3 has 0B left");
  assertEquals([damaged.subject, damaged.text], ["b2", "The log on b2 is damaged"]);
  assertStringIncludes(damaged.advice!, "copied again by itself");
});

/** So many `trilog server`s, each with a copy of one partition; `voters` of them vote. */
function servers(count: number, voters: number): Partial<ClusterStatus> {
  const ids = Array.from({ length: count }, (_, at) => `s${at + 1}`);
  const roleAt = (at: number) => at === 0 ? "leader" : at < voters ? "follower" : "learner";
  const replicas = ids.slice(0, 3).map((id) => `r-${id}`);
  return {
    managers: ids.map((id, at) => manager(id, { role: roleAt(at) })),
    brokers: ids.map((id, at) =>
      broker(id, { address: `${id}:9001`, hosted: at < 3 ? 1 : 0, held: at < 3 ? 1 : 0 })
    ),
    partitions: [partition({ leader: "r-s1", replicas, voters: replicas.slice(0, voters) })],
  };
}

Deno.test("servers are told how many copies they keep, and how to get more", () => {
  const said = (subject: string, count: number, voters: number) =>
    explainSubject(subject, evidence(servers(count, voters))).map(({ text }) => text).join("; ");
  const growing = "The first server (s1) may not fail yet: it is the only voter for the managers " +
    "and 1 of 1 partition";
  assertEquals([said("cluster", 1, 1), said("cluster", 2, 1), said("cluster", 3, 3)], [
    "1 server answers, and 1 partition has one copy",
    growing,
    "3 servers answer, and 1 partition has its replicas",
  ]);
  assertEquals([said("logs/0", 1, 1), said("logs/0", 2, 1), said("logs", 2, 1)], [
    "logs/0 is well: s1 leads it in term 2, and has the only copy",
    `${growing}; logs/0 is well: s1 leads it in term 2, s2 has a copy and no vote`,
    `${growing}; logs is well: its partition has a leader and 2 copies`,
  ]);
  assertStringIncludes(said("s1", 1, 1), "Manager s1 is well; Broker s1 is well");
  const commandOf = (count: number, voters: number) =>
    explainCluster(evidence(servers(count, voters)))[0].command;
  assertEquals([commandOf(2, 1), commandOf(3, 3)], [
    "trilog server --listen HOST:PORT --join s1:9001,s2:9001 --data DIR",
    null,
  ]);
});

Deno.test("of a missing server only votes count; one that was replaced is to be removed", () => {
  const four = servers(4, 3);
  const [voter] = explainSubject("s2", evidence(four, { contacts: refused("s2") }));
  assertStringIncludes(voter.text, "2 others are left and 2 are needed");
  assertStringIncludes(voter.command!, "server --listen HOST:PORT --join s1:9001,s3:9001,s4:9001");
  const brokers = four.brokers!.map((one) => ({ ...one, alive: one.id !== "s4" }));
  const replaced = explainCluster(evidence({ ...four, brokers }, { contacts: refused("s4") }));
  assertEquals(replaced.map(({ command }) => command!.split(" --")[0]).sort(), [
    "trilog cluster remove s4",
    "trilog cluster remove-manager s4",
  ]);
});

Deno.test("without a majority of servers nobody is told that producing goes on", () => {
  const lost = evidence(servers(3, 3), { stale: true, contacts: refused("s1", "s2") });
  const [{ text }] = explainCluster(lost);
  assertStringIncludes(
    text,
    "Partitions that need the missing servers for a majority have stopped",
  );
});
