/**
 * These tests check the findings that `trilog explain` reports for queue clusters in given states.
 */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { type ClusterStatus, metricsMethod } from "../../../lib/protocol/mod.ts";
import { explainCluster, partitionFinding } from "../../../lib/monitor/explain/cluster.ts";
import { startBrokerCommand } from "../../../lib/monitor/explain/remedies/commands.ts";
import {
  type Contact,
  type Evidence,
  evidenceOf,
  type Finding,
} from "../../../lib/monitor/explain/evidence.ts";
import { type CallServer, readContacts } from "../../../lib/monitor/explain/collect_evidence.ts";
import { readStuck } from "../../../lib/monitor/explain/findings/stuck.ts";
import { healthOfTopics } from "../../../lib/monitor/explain/reports/topic_health.ts";
import { explainLoss } from "../../../lib/monitor/explain/reports/predicted_loss.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { findingLines } from "../../../lib/consensus/diagnosis/format_findings.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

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

/**
 * Returns contact results by server name. Each server responded, unless its entry overrides that.
 */
function contactsOf(servers: Readonly<Record<string, Partial<Contact>>>): Map<string, Contact> {
  const answered = { failure: null, ageMs: 300, freeBytes: null };
  return new Map(Object.entries(servers).map(([id, more]) => [id, { ...answered, ...more }]));
}

const texts = (findings: readonly Finding[]) => findings.map(({ level, text }) => [level, text]);
const refused = (...ids: string[]): ReadonlyMap<string, Contact> =>
  new Map(ids.map((id) => [id, { failure: "Connection refused", ageMs: 300, freeBytes: null }]));

Deno.test("a healthy cluster gives a single finding", () => {
  const [finding, ...more] = explainCluster(evidence());
  assertEquals([finding.level, more.length], ["fine", 0]);
  const [empty] = explainCluster(evidence({ partitions: [] }));
  assertStringIncludes(empty.text, "there is no topic yet");
  assertStringIncludes(empty.command!, "topic create");
});

Deno.test("a healthy finding names the servers whose metrics came too late", async () => {
  const callServer = (address, method, _request, deadlineMs) =>
    address === "b2:9101" && method === metricsMethod && deadlineMs < 1_000
      ? Promise.reject(new Error("too late"))
      : Promise.resolve({ families: [] });
  const factAfter = async (metricsDeadlineMs: number) => {
    const contacts = await readContacts(evidence().status, callServer, 700, metricsDeadlineMs);
    return explainCluster(evidence({}, { contacts }))[0].fact;
  };
  assertStringIncludes(await factAfter(700), "the queues, disk and memory of b2 were not checked");
  assert((await factAfter(4_000)).endsWith("is in contact with every server"));
});

Deno.test("a broker that refuses connections is suspect before its heartbeats are missed", () => {
  const [finding] = explainCluster(evidence({}, { contacts: refused("b2") }));
  assertEquals([finding.level, finding.subject, finding.ageMs], ["suspect", "b2", 300]);
  assertStringIncludes(finding.fact, "Connection refused");
});

Deno.test("a running server that cannot reach the managers is neither restarted nor replaced", () => {
  const contacts = contactsOf({ m2: {}, b2: {} });
  const silent = { lastHeardMs: 14_000 };
  const found = evidence({
    managers: [leader, manager("m2", silent), manager("m3")],
    brokers: [broker("b1"), broker("b2", DEAD), broker("b3")],
  }, { contacts });
  const [ofManager] = explainSubject("m2", found);
  assertStringIncludes(
    ofManager.text,
    "Manager m2 is running, but m1 cannot reach it; 2 others are left",
  );
  const [ofBroker] = explainSubject("b2", found);
  for (const { advice, command } of [ofManager, ofBroker]) {
    assertStringIncludes(advice!, "the network between the server and the managers");
    assertEquals(command, null);
  }
});

Deno.test("a disk that is almost full is suspect, and a full one is trouble", () => {
  const first = (freeBytes: number) =>
    explainCluster(evidence({}, { contacts: contactsOf({ b2: { freeBytes } }) }))[0];
  const levels = [2 ** 31, 2 ** 29, 0].map((freeBytes) => first(freeBytes).level);
  assertEquals(levels, ["fine", "suspect", "trouble"]);
  const finding = first(300 * 2 ** 20);
  assertStringIncludes(finding.text, "The disk of b2 has 300MiB left");
  assertStringIncludes(finding.fact, "its topics hold only");
});

Deno.test("groups that will miss messages are named, one finding for each topic", () => {
  const beyond = { kind: "beyond_end", group: "g", topic: "t", partition: 0, count: 10 } as const;
  const lost = { ...beyond, kind: "losses", topic: "u" } as const;
  const contacts = contactsOf({ b2: { groups: [beyond, { ...beyond, partition: 1 }, lost] } });
  const findings = explainCluster(evidence({}, { contacts }));
  assertEquals(findings.map(({ level }) => level), ["suspect", "busy"]);
  assertStringIncludes(
    findings[0].text,
    "beyond the end of t/0 and t/1, and will skip the next 20",
  );
  assertEquals(findings[0].command, "trilog group reset g --topic t --partition 0 --to latest");
  assertStringIncludes(findings[1].text, "not yet reached the messages of u/0");
});

Deno.test("deleting messages is not advised for a manager's full disk", () => {
  const contacts = contactsOf({ m2: { freeBytes: 2 ** 29 } });
  const [{ subject, advice, command }] = explainCluster(evidence({}, { contacts }));
  assertEquals([subject, advice, command], ["m2", "Free some disk space", null]);
});

Deno.test("a salvage is advised if the only replica is damaged", () => {
  const only = ["r-b1"];
  const fields = { replicas: only, voters: only, quarantined: only, leader: null };
  const findings = explainCluster(evidence({ partitions: [partition(fields)] }));
  const { advice, command } = findings.find(({ advice }) => advice !== null)!;
  assertStringIncludes(advice!, "The only replica is damaged");
  assertStringIncludes(command!, "cluster recover logs/0 --dry-run");
  assertStringIncludes(findings[0].text, "the intact data can be salvaged");
});

Deno.test("a restart is not advised for a broker with a damaged replica", () => {
  const advice = (...quarantined: string[]) => {
    const partitions = [partition({ quarantined })];
    const finding = explainCluster(evidence({ partitions })).find(({ advice }) => advice !== null)!;
    return [finding.advice, finding.command];
  };
  const [text, command] = advice("r-b2");
  assertStringIncludes(text!, "rebuilds its damaged replica automatically");
  assertEquals(command, null);
  const [lost, recover] = advice("r-b2", "r-b3");
  assertStringIncludes(lost!, "the logs of the missing replicas are damaged");
  assertEquals(recover, RECOVER);
});

Deno.test("a dead broker's finding counts its partitions, and a lost majority gets a recovery command", () => {
  const one = evidence({ brokers: [broker("b1"), broker("b2", DEAD), broker("b3")] });
  assertEquals(texts(explainCluster(one)), [
    [
      "trouble",
      "Broker b2 is dead; writes continue, but another failure would stop them for 1 of 1 partitions",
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

Deno.test("a partition that lost its majority during a move is not reported as moving", async () => {
  const former = ["r-b1", "r-b2", "r-b3"];
  const next = ["r-b1", "r-b4", "r-b5"];
  const logs: Record<string, readonly (readonly string[])[]> = { b1: [next, former], b2: [former] };
  const askServer = ((address: string) => {
    const quorums = logs[address.slice(0, 2)];
    if (quorums === undefined) return Promise.reject(new Error("no such partition"));
    const lastIndex = quorums.length;
    return Promise.resolve({ lastTerm: 1, lastIndex, committedOffset: 5, endOffset: 5, quorums });
  }) as unknown as CallServer;
  const explainWith = async (...alive: string[]) => {
    const brokers = alive.map((id) => broker(id));
    const moving = partition({ voters: former, replicas: next });
    const found = evidence({ brokers, partitions: [moving] });
    const stuck = await readStuck(found.status, askServer);
    return explainCluster({ ...found, stuck }).find(({ subject }) => subject === "logs/0")!;
  };
  // b4 and b5 have new replica ids because they lost their files.
  const { level, text, fact, advice, command } = await explainWith("b1", "b2", "b3");
  assertStringIncludes(advice!, "Restart the missing brokers with their data directories");
  assertEquals([level, command], ["trouble", RECOVER]);
  assertEquals(
    text,
    "logs/0 has no majority in the middle of a move: 2 of 3 replicas are needed, and 2 " +
      "replicas whose data is gone are missing",
  );
  assertStringIncludes(fact, "the log on b1 lists these replicas");
  const going = await explainWith("b1", "b2", "b3", "b4", "b5");
  assertEquals([going.level, going.command], ["busy", null]);
  assertStringIncludes(going.text, "replicas moving from b1, b2 and b3 to b1, b4 and b5");
});

Deno.test("unreachable managers do not count towards the remaining majority", () => {
  const findingsOf = (...ids: string[]) =>
    texts(explainCluster(evidence({}, { contacts: refused(...ids) })));
  assertEquals(findingsOf("m2"), [
    ["suspect", "Manager m2 does not answer; 2 others are left and 2 are needed"],
  ]);
  assertEquals(findingsOf("m2", "m3"), [
    ["trouble", "Manager m2 does not answer; 1 other is left and 2 are needed"],
    ["trouble", "Manager m3 does not answer; 1 other is left and 2 are needed"],
  ]);
});

Deno.test("a command is advised only if it can succeed", () => {
  const advice = (...alive: string[]) => {
    const brokers = [broker("b2", DEAD), ...alive.map((id) => broker(id))];
    const found = evidence({ brokers });
    const [{ advice, command }] = explainSubject("b2", found);
    return [advice, command, explainLoss(["b1", "b3"], found)[0].advice];
  };
  assertEquals(advice("b1", "b3"), [
    "Restart b2 with its data directory",
    START_B2,
    "Bring back b2 first",
  ]);
  const [toRebuild, drain, toStop] = advice("b1", "b3", "b4", "b5", "b6");
  assertStringIncludes(toRebuild!, "To rebuild its replicas on other brokers");
  assertEquals(drain, `trilog cluster drain b2 ${BOOTSTRAP}`);
  assertStringIncludes(toStop!, "or move replicas of logs to other brokers first");
});

const CONDITIONS = {
  gone: { failure: "Connection refused", freeBytes: 2 ** 40 },
  silent: { failure: "it did not answer in time", freeBytes: 2 ** 40 },
  full: { freeBytes: 4_096 },
  fine: { freeBytes: 2 ** 40 },
};

/**
 * Returns the text of the first finding, given the condition of three brokers and the partitions.
 */
function firstFindingText(
  conditions: Readonly<Record<string, keyof typeof CONDITIONS>>,
  partitions = [partition(), partition({ partition: 1 })],
): string {
  const contacts = contactsOf(
    Object.fromEntries(
      Object.entries(conditions).map(([id, condition]) => [id, CONDITIONS[condition]]),
    ),
  );
  const brokers = Object.entries(conditions).map(([id, condition]) =>
    broker(id, { lastHeartbeatMs: condition === "silent" ? 1_600 : 400 })
  );
  return explainCluster(evidence({ brokers, partitions }, { contacts }))[0].text;
}

Deno.test("an outage is reported first, with the smallest action that ends it", () => {
  const stopped = "Writes have stopped for 2 of 2 partitions: ";
  assertEquals(
    firstFindingText({ b1: "fine", b2: "gone", b3: "gone" }),
    `${stopped}b2 and b3 are down. Starting either is enough`,
  );
  assertEquals(
    firstFindingText({ b1: "silent", b2: "gone", b3: "fine" }),
    `${stopped}b2 is down and b1 does not answer. Bringing back either is enough`,
  );
  const corrupt = [partition({ quarantined: ["r-b2"] }), partition({ partition: 1 })];
  assertEquals(
    firstFindingText({ b1: "fine", b2: "fine", b3: "full" }, corrupt),
    "Writes have stopped for 1 of 2 partitions: the disk of b3 is full and the log on b2 is " +
      "damaged. Freeing disk space on b3 is enough",
  );
  assertEquals(
    firstFindingText({ b1: "fine", b2: "fine", b3: "fine" }, [
      partition({ quarantined: ["r-b2", "r-b3"] }),
    ]),
    "Writes have stopped for 1 of 1 partitions: the logs on b2 and b3 are damaged. The surviving " +
      "data can be recovered",
  );
  assertEquals(
    firstFindingText({ b1: "fine", b2: "fine", b3: "fine" }, [partition({ leader: null })]),
    "Writes have stopped for 1 of 1 partitions: there is no leader, and the replicas are electing one",
  );
  assertStringIncludes(
    firstFindingText({ b1: "gone", b2: "fine", b3: "fine" }),
    "Broker b1 may be down",
  );
});

Deno.test("if no broker is reachable from the client, the managers' view takes precedence", () => {
  const finding = firstFindingText({ b1: "gone", b2: "gone", b3: "gone" });
  assertStringIncludes(finding, "Broker b1 may be down");
});

Deno.test("the causes follow the outage, each with a complete command", () => {
  const contacts = contactsOf({ b1: {}, b2: CONDITIONS.gone, b3: CONDITIONS.silent });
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
  assertEquals(third.command, "pkill -CONT -f 'broker --id b3( |$)'");
  assertStringIncludes(third.advice!, "suspended or hung");
});

Deno.test("a topic is explained by its partitions and the brokers that hold them", () => {
  const late = broker("b4", { lastHeartbeatMs: 5_000 });
  const brokers = [broker("b1"), broker("b2"), broker("b3"), late];
  const partitions = [partition(), partition({ partition: 1 }), partition({ topic: "other" })];
  const level = (more: Partial<ClusterStatus>) =>
    texts(explainSubject("logs", evidence({ brokers, partitions, ...more })));
  assertEquals(level({}), [
    ["fine", "logs is healthy: all 2 partitions have leaders and all their replicas"],
  ]);
  const one = partition({ partition: 1, leader: null, voters: [] });
  assertEquals(level({ partitions: [partition(), one] }), [
    ["busy", "logs/1 has no leader yet: its replicas are being created"],
  ]);
  const [[, silent]] = level({
    brokers: [broker("b1", { lastHeartbeatMs: 5_000 }), ...brokers.slice(1)],
  });
  assertStringIncludes(String(silent), "Broker b1 may be down");
});

Deno.test("partitions with the same problem share one finding", () => {
  const starting = (at: number) => partition({ partition: at, leader: null, voters: [] });
  const partitions = Array.from({ length: 9 }, (_, at) => starting(at));
  const [finding] = explainCluster(evidence({ partitions }));
  const names = "logs/0, logs/1, logs/2, logs/3 and 5 more";
  assertStringIncludes(finding.text, `${names} have no leader yet`);
  assertEquals(finding.level, "busy");
});

const stale = (...gone: string[]) => evidence({}, { stale: true, contacts: refused(...gone) });

Deno.test("a lost majority of the managers is the only finding", () => {
  const [{ text, fact }, ...more] = explainSubject("b2", stale("m2", "m3"));
  assertEquals(more, []);
  assertStringIncludes(text, "2 of 3 are needed");
  assertStringIncludes(text, "Producing and consuming continue");
  const [worse] = explainCluster(stale("m2", "m3", "b2"));
  assertStringIncludes(worse.text, "for a majority have also stopped");
  const reasons = "m2 (m2:9001) is unreachable: Connection refused; m3 (m3:9001) is unreachable";
  assertStringIncludes(fact, reasons);
});

Deno.test("managers that have no majority because their disks are full are told to free space", () => {
  const contacts = contactsOf({ m1: { freeBytes: 0 }, m2: { freeBytes: 0 }, b1: { freeBytes: 0 } });
  const [first, ...disks] = explainCluster(evidence({}, { stale: true, contacts }));
  assertEquals([first.code, first.advice], ["no_majority", "Free some disk space on m1 and m2"]);
  assertEquals(
    disks.map(({ code, subject, command }) => [code, subject, command]),
    ["m1", "m2", "b1"].map((id) => ["disk_full", id, null]),
  );
});

Deno.test("unclean recovery is not advised for managers that can elect a leader", () => {
  const advised = (...ids: string[]) => {
    const [{ fact, command }] = explainCluster(stale(...ids));
    return [fact, command];
  };
  assertEquals(
    advised("m2", "m3")[1],
    "trilog manager --id m2 --listen m2:9001 --peers m1=m1:9001,m2=m2:9001,m3=m3:9001 --data DIR",
  );
  const [fact, command] = advised("m3");
  assertStringIncludes(
    fact!,
    "Connection refused; the other managers respond but have not elected a leader",
  );
  assertEquals(command, null);
  assertEquals(advised(), ["the managers respond but have not elected a leader", null]);
});

Deno.test("a lagging replica is reported with its lag", () => {
  const progress = new Map([["logs/0", [
    { replicaId: "r-b2", behind: 5_000, unresponsiveMs: 90 },
    { replicaId: "r-b3", behind: 3, unresponsiveMs: 10 },
  ]]]);
  assertEquals(texts(explainSubject("logs/0", evidence({}, { progress }))), [
    ["suspect", "The replica on b2 is 5,000 log records behind"],
  ]);
  const level = new Map([["logs/0", [{ replicaId: "r-b2", behind: 0, unresponsiveMs: 90 }]]]);
  const [{ fact }] = explainSubject("logs/0", evidence({}, { progress: level }));
  assertEquals(fact, "b1 reports that no replica is behind");
});

Deno.test("the effect of stopping servers is predicted", () => {
  const voters = ["r-b1", "r-b3", "r-b4"];
  const partitions = [partition(), partition({ partition: 1, replicas: voters, voters })];
  const brokers = ["b1", "b2", "b3", "b4"].map((id) => broker(id));
  const found = evidence({ partitions, brokers });
  assertEquals(texts(explainLoss(["b2", "b3"], found)), [
    ["trouble", "1 of 2 partitions would have no majority and stop: logs/0"],
  ]);
  assertEquals(texts(explainLoss(["b1"], found)), [
    ["busy", "2 partitions would elect another leader within a second"],
    ["fine", "Every partition would keep a majority and stay available"],
  ]);
  // The managers consider b3 alive, but it refuses connections.
  assertEquals(texts(explainLoss(["b2"], { ...found, contacts: refused("b3") })), [
    ["trouble", "1 of 2 partitions would have no majority and stop: logs/0"],
  ]);
  assertEquals(explainLoss(["m2"], found)[0].level, "fine");
  assertEquals(explainLoss(["m2", "m3"], found)[0].level, "trouble");
  assertThrows(() => explainLoss(["b9"], found), Error, "b9");
});

Deno.test("the prediction counts broken links and full disks", () => {
  const codes = (name: string, servers: Record<string, Partial<Contact>>) =>
    explainLoss([name], evidence({}, { contacts: contactsOf(servers) }))
      .filter(({ level }) => level === "trouble").map(({ code }) => code).sort();
  for (const [first, second, third] of [["b1", "b2", "b3"], ["m1", "m2", "m3"]]) {
    const servers = { [first]: { brokenLinks: [second] } };
    assertEquals(codes(third, servers), ["link_broken", "would_lose_majority"]);
    assertEquals(codes(second, servers), []);
  }
  const full = { b1: { disk: { isFull: true, usedRatio: 1 } } };
  assertEquals(codes("b3", full), ["would_lose_majority"]);
  assertEquals(codes("b1", full), []);
});

Deno.test("unknown subjects are refused by name, and lines fit the width", () => {
  assertThrows(() => explainSubject("logs/7", evidence()), Error, "logs/7");
  assertThrows(() => explainSubject("b9", evidence()), Error, "b9");
  const lines = findingLines(explainCluster(evidence()), 40);
  assert(lines.every((line) => line.length <= 40), lines.join("\n"));
});

Deno.test("a topic is writable, one failure from stopping, or stopped", () => {
  const health = (...gone: string[]) => {
    const contacts = new Map([...contactsOf({ b1: {} }), ...refused(...gone)]);
    return healthOfTopics(evidence({}, { contacts })).get("logs");
  };
  assertEquals([health(), health("b2"), health("b2", "b3")], [
    { partitions: 1, weak: 0, stopped: 0 },
    { partitions: 1, weak: 1, stopped: 0 },
    { partitions: 1, weak: 0, stopped: 1 },
  ]);
});

Deno.test("the command that starts a broker is complete, also if the broker is part of a server", () => {
  const start = (address: string, directory?: string) =>
    startBrokerCommand(broker("b2", { address }), {
      status: cluster({ managers }),
      directories: new Map([["b2", directory!]]),
    });
  assertEquals(
    start("b2:9101", "/srv/my data"),
    "trilog broker --id b2 --listen b2:9101 --managers m1:9001,m2:9001,m3:9001 " +
      "--data '/srv/my data'",
  );
  assertEquals(
    start("m2:9001", "/srv/trilog/broker"),
    "trilog server --id b2 --listen m2:9001 --join m1:9001,m2:9001,m3:9001 --data /srv/trilog",
  );
});

Deno.test("a damaged log next to a full disk is reported as a cause that is repaired automatically", () => {
  const contacts = contactsOf({ b2: CONDITIONS.fine, b3: { freeBytes: 0 } });
  const partitions = [partition({ quarantined: ["r-b2"] })];
  const [, full, damaged] = explainCluster(evidence({ partitions }, { contacts }));
  assertStringIncludes(full.text, "The disk of b3 has 0B left");
  assertEquals([damaged.subject, damaged.text], ["b2", "The log on b2 is damaged"]);
  assertStringIncludes(damaged.advice!, "rebuilt automatically");
});

/**
 * Returns the status of `count` servers that each hold a replica of one partition. The first
 * `voters` of them vote.
 */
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

Deno.test("findings state the replication factor and how to raise it", () => {
  const findingsOf = (subject: string, count: number, voters: number) =>
    explainSubject(subject, evidence(servers(count, voters))).map(({ text }) => text).join("; ");
  const growing =
    "The first server (s1) must not fail yet: it is the only voter for the managers " +
    "and 1 of 1 partition";
  assertEquals([
    findingsOf("cluster", 1, 1),
    findingsOf("cluster", 2, 1),
    findingsOf("cluster", 3, 3),
  ], [
    "1 server answers, and 1 partition has one replica",
    growing,
    "3 servers answer, and 1 partition has all its replicas",
  ]);
  assertEquals([findingsOf("logs/0", 1, 1), findingsOf("logs/0", 2, 1), findingsOf("logs", 2, 1)], [
    "logs/0 is healthy: s1 leads it in term 2, and has the only replica",
    `${growing}; logs/0 is healthy: s1 leads it in term 2, s2 has a non-voting replica`,
    `${growing}; logs is healthy: its partition has a leader and 2 replicas`,
  ]);
  assertStringIncludes(findingsOf("s1", 1, 1), "Manager s1 is healthy; Broker s1 is healthy");
  const commandOf = (count: number, voters: number) =>
    explainCluster(evidence(servers(count, voters)))[0].command;
  assertEquals([commandOf(2, 1), commandOf(3, 3)], [
    "trilog server --listen HOST:PORT --join s1:9001,s2:9001 --data DIR",
    null,
  ]);
});

Deno.test("only voters count towards a majority, and removal is advised for a replaced server", () => {
  const four = servers(4, 3);
  const [voter] = explainSubject("s2", evidence(four, { contacts: refused("s2") }));
  assertStringIncludes(voter.text, "2 others are left and 2 are needed");
  assertStringIncludes(
    voter.advice!,
    "server --listen HOST:PORT --join s1:9001,HOST:PORT,s3:9001,s4:9001",
  );
  const brokers = four.brokers!.map((one) => ({ ...one, alive: one.id !== "s4" }));
  const replaced = explainCluster(evidence({ ...four, brokers }, { contacts: refused("s4") }));
  assertEquals(replaced.map(({ advice }) => advice!.match(/trilog [^`]+?(?= --)/g)), [
    ["trilog cluster remove-manager s4", "trilog cluster remove s4"],
  ]);
});

Deno.test("a lost majority of servers is not reported as harmless to producers", () => {
  const lost = evidence(servers(3, 3), { stale: true, contacts: refused("s1", "s2") });
  const [{ text }] = explainCluster(lost);
  assertStringIncludes(
    text,
    "Partitions that need the missing servers for a majority have also stopped",
  );
});

Deno.test("a distant server that misses the probe is down only if the managers miss it too", async () => {
  const callServer = (_address, _method, _request, deadlineMs) =>
    deadlineMs < 1_000
      ? Promise.reject(new TrilogError("deadline_exceeded", "Cannot call it: no answer in time"))
      : Promise.resolve({ families: [] });
  const brokers = [broker("b1"), broker("b2", { lastHeartbeatMs: 3_000 })];
  const contacts = await readContacts(evidence({ brokers }).status, callServer, 700, 4_000);
  assertEquals([...contacts].flatMap(([id, { failure }]) => failure === null ? [] : [id]), ["b2"]);
});

Deno.test("a dead broker whose replica has no vote is to be restarted, and endangers no majority", () => {
  const brokers = [broker("b1"), broker("b2", DEAD)];
  const replicas = brokers.map(({ replicaId }) => replicaId);
  const logs = { ...partition(), replicas, voters: [replicas[0]], leader: replicas[0] };
  const { text, advice } = partitionFinding(logs, evidence({ brokers, partitions: [logs] }))!;
  assertStringIncludes(text, "has a missing replica without a vote, so writes continue");
  assertEquals(advice, "Restart the missing broker");
});
