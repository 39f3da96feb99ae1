/**
 * These tests upgrade a cluster from the previous release to this working tree, one server at a time
 * and under load.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { IS_FULL_SWEEP } from "../runner/sweeps.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { Magic, readLevel, versionOfLevel } from "../../lib/consensus/storage/file_format.ts";
import { IDENTITY_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { kafkaOf, withAdmin } from "../integration/kafka/kafkajs_client.ts";
import {
  eventually,
  freePort,
  type Harness,
  type ProcessResult,
  withHarness,
} from "../../tools/harness/harness.ts";
import { type HttpResponse, sendRequest } from "../e2e/http_client.ts";
import { QueueCluster, type Server } from "../../tools/harness/queue_cluster.ts";
import { buildCurrent, buildReleased, hasSources, PREVIOUS_COMMIT } from "./builds.ts";
import { Load } from "./load.ts";
import { replace, settled } from "./upgrading.ts";

const ignore = !hasSources(PREVIOUS_COMMIT);
const why = ignore ? ` (needs the sources of ${PREVIOUS_COMMIT}: this clone is shallow)` : "";

const AWAITS_RISE = new RegExp(
  `^level ${SERVED_LEVEL}; all servers support level ${HIGHEST_LEVEL}:`,
);
const HAS_RISEN = new RegExp(`^level ${HIGHEST_LEVEL};`);

interface Builds {
  readonly old: string;
  readonly present: string;
}

let built: Promise<Builds> | null = null;

function builds(): Promise<Builds> {
  return built ??= (async () => {
    const directory = temporaryDirectory();
    const old = await buildReleased(directory, PREVIOUS_COMMIT);
    const present = await buildCurrent(directory, "present");
    return { old, present };
  })();
}

/** Declares a test whose servers start with the old release. */
function fromOld(name: string, run: (harness: Harness, builds: Builds) => Promise<void>): void {
  Deno.test(`${name}${why}`, { ignore }, async () => {
    const all = await builds();
    await withHarness((harness) => run(harness, all), all.old);
  });
}

/** Returns a function that runs a build's `trilog cluster level` with additional flags. */
function levelCommand(harness: Harness, build: string, bootstrap: string) {
  return (...flags: string[]) =>
    harness.runWith(build, ["cluster", "level", ...flags, "--bootstrap", bootstrap]);
}

/**
 * Retries until the output matches, because a server that was just replaced may not be connected
 * yet.
 */
async function waitForLevelOutput(
  expected: RegExp,
  ask: () => Promise<ProcessResult>,
): Promise<void> {
  await eventually(`${expected}`, async () => {
    const { stdout, stderr } = await ask();
    assertMatch(stdout, expected, stdout + stderr);
    return true;
  });
}

/** The committed offsets of every kind of group and consumer, which an upgrade must preserve. */
class CommittedOffsets {
  private readonly http: string;
  private consumer = 0;

  constructor(private readonly cluster: QueueCluster) {
    this.http = cluster.managers[0].http!;
  }

  private async ask(line: string, parameters: object): Promise<HttpResponse> {
    return await eventually(line, async () => {
      const answer = await sendRequest(this.http, line, parameters);
      return answer.http === 200 ? answer : null;
    }, 60_000);
  }

  private async consumed(): Promise<string> {
    const parameters = { topic: "marks", consumer_id: this.consumer };
    return (await this.ask("POST /consumer/consume", parameters)).message;
  }

  async make(): Promise<void> {
    const { cluster } = this;
    await cluster.createTopic("marks");
    await cluster.runOk(["produce", "marks"], "0\n1\n2\n3\n4\n5\n");
    const read = await cluster.runOk(["consume", "marks", "--group", "early", "--max", "3"]);
    assertEquals(read, "0\n1\n2\n");
    const kept = { groupId: "kafka", topic: "marks", partitions: [{ partition: 0, offset: "4" }] };
    await withAdmin(kafkaOf(cluster.brokerAddresses), (admin) => admin.setOffsets(kept));
    const registered = await this.ask("POST /consumer/register", { topic: "marks" });
    this.consumer = registered.consumer_id;
    assertEquals(await this.consumed(), "0");
  }

  /** Asserts that each group and consumer resumes at its committed offset. */
  async assertResumed(): Promise<void> {
    const { cluster } = this;
    const read = await cluster.runOk(["consume", "marks", "--group", "early", "--max", "1"]);
    assertEquals(read, "3\n");
    const expected = { groupId: "kafka", topics: ["marks"] };
    const kafka = kafkaOf(cluster.brokerAddresses);
    const [{ partitions: [kept] }] = await withAdmin(
      kafka,
      (admin) => admin.fetchOffsets(expected),
    );
    assertEquals(kept.offset, "4");
    assertEquals(await this.consumed(), "1");
  }
}

/** An order in which a cluster's servers are replaced. */
interface Order {
  readonly name: string;
  /** The servers to replace in each round. The leader is determined when the round begins. */
  readonly rounds: readonly ((cluster: QueueCluster) => Promise<readonly Server[]>)[];
  /**
   * After this many replacements, the first and the last replaced server are temporarily rolled
   * back.
   */
  readonly rollbackAfter: number;
}

function leaderFirst(leader: Server, all: readonly Server[]): Server[] {
  return [leader, ...all.filter((server) => server !== leader)];
}

const managers = async (cluster: QueueCluster) =>
  leaderFirst(await cluster.leadingManager(), cluster.managers);
const brokers = async (cluster: QueueCluster) =>
  leaderFirst(await cluster.leader("logs"), cluster.brokers);

const orders: readonly Order[] = [
  {
    name: "managers first, beginning with the leader; the partition's leader last",
    rounds: [managers, async (cluster) => (await brokers(cluster)).reverse()],
    rollbackAfter: 3,
  },
  {
    name: "brokers first, beginning with the partition's leader; the leading manager last",
    rounds: [brokers, async (cluster) => (await managers(cluster)).reverse()],
    rollbackAfter: 6,
  },
  {
    name: "brokers and managers alternately",
    rounds: [({ brokers, managers }) => {
      return Promise.resolve(brokers.flatMap((broker, at) => [broker, managers[at]]));
    }],
    rollbackAfter: 4,
  },
];

// CI upgrades with kills and a way back, in transactions_upgrade_test.ts.
for (const { name, rounds, rollbackAfter } of IS_FULL_SWEEP ? orders : []) {
  fromOld(
    `a cluster is upgraded with kills and a way back, and no client notices: ${name}`,
    async (harness, { old, present }) => {
      const cluster = await QueueCluster.started(harness);
      await cluster.createTopic("logs");
      const load = new Load(cluster, "logs");
      await load.waitUntilConsumed();
      const step = async (server: Server, build: string) => {
        await replace(harness, server, build, true);
        await settled(cluster);
        await load.waitUntilConsumed();
      };
      const level = levelCommand(harness, present, cluster.bootstrap);
      const replaced: Server[] = [];
      for (const turn of rounds) {
        for (const server of await turn(cluster)) {
          if (replaced.length === cluster.servers.length - 1) {
            const { code, stderr } = await eventually("a refusal or a raise", async () => {
              const answer = await level("--raise");
              return answer.stderr.includes("(unavailable)") ? null : answer;
            });
            assertMatch(
              stderr,
              new RegExp(`[mb][123] supports only feature level ${SERVED_LEVEL}`),
            );
            assertEquals(code, 1);
          }
          await step(server, present);
          replaced.push(server);
          if (replaced.length !== rollbackAfter) continue;
          // A rollback is possible until the feature level is raised.
          for (const build of [old, present]) {
            for (const again of [replaced[0], server]) await step(again, build);
          }
        }
      }
      await waitForLevelOutput(AWAITS_RISE, level);
      await waitForLevelOutput(HAS_RISEN, () => level("--raise"));
      await load.waitUntilConsumed();
      await assertOldBuildRefuses(harness, cluster, load, { old, present });
      await load.end();
    },
  );
}

fromOld(
  "groups, Kafka clients and HTTP consumers go on where they were after an upgrade",
  async (harness, { present }) => {
    const cluster = await QueueCluster.started(harness, { http: true });
    const positions = new CommittedOffsets(cluster);
    await positions.make();
    await cluster.createTopic("logs");
    // A group member of the old release commits continuously.
    const load = new Load(cluster, "logs", "--group", "g", "--session-timeout", "60s");
    await load.waitUntilConsumed();
    // The old consumer ends if no manager answers for five seconds, so a majority must stay.
    for (const server of cluster.managers) await replace(harness, server, present, false);
    await Promise.all(cluster.brokers.map((server) => replace(harness, server, present, false)));
    await settled(cluster);
    await waitForLevelOutput(
      HAS_RISEN,
      () => levelCommand(harness, present, cluster.bootstrap)("--raise"),
    );
    await load.waitUntilConsumed();
    await positions.assertResumed();
    await load.end();
    const described = await cluster.runOk(["group", "describe", "early", "--json"]);
    assertEquals(JSON.parse(described).partitions[0].committed, 4);
    const listed = (await cluster.runOk(["group", "list", "--json"])).trim().split("\n");
    const names = listed.map((line) => JSON.parse(line).group);
    assertEquals(names.sort(), ["early", "g", "kafka"]);
  },
);

/**
 * Asserts that the old build refuses a directory, without changing it, after the feature level was
 * raised. A partition adopts the new level at the first write after its leader has been notified.
 */
async function assertOldBuildRefuses(
  harness: Harness,
  cluster: QueueCluster,
  load: Load,
  { old, present }: Pick<Builds, "old" | "present">,
): Promise<void> {
  const [broker] = cluster.brokers;
  const disk = new DenoDisk(join(cluster.data, broker.id));
  await eventually("the broker's directory to have the level", async () => {
    if (readLevel(disk, IDENTITY_FILE, Magic.identity) === HIGHEST_LEVEL) return true;
    await load.waitUntilConsumed();
    return null;
  });
  await broker.process.kill();
  const outdated = harness.startCommand(old, ...broker.args);
  assertEquals(await outdated.status(), 1);
  assertMatch(
    outdated.text("stderr"),
    new RegExp(`format version ${versionOfLevel(HIGHEST_LEVEL)}`),
  );
  broker.process = harness.startCommand(present, ...broker.args);
  await settled(cluster);
}

/**
 * A bank or a store with three nodes, and a terminal of the old release that sends commands
 * continuously.
 */
interface Kind {
  readonly program: "atm" | "kv";
  readonly nodeFlags: readonly string[];
  /** These methods return command number `n`, counting from 1, and its expected response. */
  command(n: number): string;
  answer(n: number): string;
}

const kinds: readonly Kind[] = [
  {
    program: "atm",
    nodeFlags: ["--serve"],
    command: () => "deposit alice 1",
    answer: (n) => `alice ${n}.00`,
  },
  {
    program: "kv",
    nodeFlags: [],
    command: (n) => n === 1 ? "cas n --absent 1" : `cas n ${n - 1} ${n}`,
    answer: () => "ok",
  },
];

for (const { program, nodeFlags, command, answer } of kinds) {
  fromOld(
    `an upgrade of \`${program}\` node by node loses and repeats nothing`,
    async (harness, { present }) => {
      const directory = harness.temporaryDirectory();
      const places = ["n1", "n2", "n3"].map((id) => ({ id, address: `127.0.0.1:${freePort()}` }));
      const peers = places.map(({ id, address }) => `${id}=${address}`).join(",");
      const nodes = places.map(({ id, address }) => {
        const own = ["--id", id, "--listen", address, "--data", join(directory, id)];
        const args = [program, ...own, "--peers", peers, ...nodeFlags];
        return { args, process: harness.start(...args) };
      });
      const addresses = places.map(({ address }) => address).join(",");
      const terminal = harness.start(program, "--connect", addresses, "--timeout", "60s");
      let done = 0;
      const works = async (times: number) => {
        for (const end = done + times; done < end;) {
          done += 1;
          await terminal.write(`${command(done)}\n`);
          const { text } = await terminal.line("stdout", /./, { from: done - 1 });
          assertEquals(text, answer(done));
        }
      };
      const level = levelCommand(harness, present, addresses);
      await works(10);
      for (const [at, node] of nodes.entries()) {
        await replace(harness, node, present, at !== 1);
        await works(20);
      }
      await waitForLevelOutput(AWAITS_RISE, level);
      await waitForLevelOutput(HAS_RISEN, () => level("--raise"));
      await works(20);
      // All nodes replay a log that spans both feature levels.
      await Promise.all(nodes.map((node) => replace(harness, node, present, true)));
      await works(20);
      await terminal.endInput();
      assertEquals(await terminal.status(), 0);
    },
  );
}
