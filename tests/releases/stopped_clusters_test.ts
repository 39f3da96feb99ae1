/**
 * A cluster of any release is killed as a whole, while one follower lags and the leader has an
 * uncommitted tail. A majority of this build must raise it and serve everything that was acknowledged.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { SmallDisk } from "../../lib/verify/chaos/small_disk.ts";
import { COORDINATOR_TOPIC } from "../../lib/protocol/mod.ts";
import { eventually, freeAddress, withHarness } from "../../tools/harness/harness.ts";
import { asText, numberedLines, QueueCluster } from "../../tools/harness/queue_cluster.ts";
import { skipWithoutMount } from "../../tools/harness/skipping.ts";
import { sweepCases } from "../runner/sweeps.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { buildReleased, hasSources, LEVEL_1_RELEASE, LEVEL_8_RELEASE, RELEASES } from "./builds.ts";
import { Program } from "./program.ts";

const SAMPLE = [RELEASES[0], LEVEL_1_RELEASE, LEVEL_8_RELEASE];
const TAIL = "never-acknowledged";
const TAIL_TIMEOUT_MS = 10_000;
const ATTEMPTS = 4;

class MissingTail extends Error {}

/**
 * A leader without a follower soon steps down. On a busy machine it may do so before the tail has
 * arrived, and the test then begins again, before this build has opened anything.
 */
async function untilStaged(test): Promise<void> {
  for (let attempt = 1; true; attempt += 1) {
    try {
      return await test();
    } catch (thrown) {
      if (!(thrown instanceof MissingTail) || attempt === ATTEMPTS) throw thrown;
    }
  }
}

/** The harness starts the release, and `present` runs a command of this build until it succeeds. */
function withRelease(release, test) {
  return async () => {
    const released = await buildReleased(temporaryDirectory(), release);
    await untilStaged(() =>
      withHarness(async (harness) => {
        const program = await Program.load();
        harness.defer(() => program.stop());
        const present = async (words, input = "") =>
          (await eventually(words.join(" "), async () => {
            const ran = await program.run(words, input);
            assertEquals(ran.code, 0, ran.stderr);
            return ran;
          })).stdout;
        await test(harness, program, present);
      }, released)
    );
  };
}

/** Waits until a server has written the tail, which no follower can receive. */
function awaitTail(directory) {
  const hasTail = ({ path }) => new TextDecoder().decode(Deno.readFileSync(path)).includes(TAIL);
  const options = { includeDirs: false, skip: [/(spare|reserve)$/] };
  const isWritten = () => walkSync(directory, options).some(hasTail);
  return eventually("the uncommitted tail", isWritten, TAIL_TIMEOUT_MS).catch(({ message }) => {
    throw new MissingTail(message);
  });
}

async function startQueue(harness, topic) {
  const cluster = new QueueCluster(harness);
  await eventually("three brokers", async () => {
    return (await cluster.json("cluster", "status")).brokers.length === 3;
  });
  await eventually("the topic", async () => {
    const { code, stderr } = await cluster.run(["topic", "create", topic]);
    return code === 0 || stderr.includes("topic_exists");
  });
  await cluster.runOk(["produce", topic], asText(numberedLines(0, 100)));
  await cluster.runOk(["consume", topic, "--group", "g", "--max", "40"]);
  return cluster;
}

/** The first release lacks the flags with which the harness watches the status. */
function leaderOf(cluster) {
  return eventually("a leader", async () => {
    // The command exits with 1 once the killed broker has been noticed.
    const { partitions } = JSON.parse((await cluster.run(["cluster", "status", "--json"])).stdout);
    const { leader } = partitions.find(({ topic }) => topic === "t");
    return cluster.brokers.find(({ id, process }) => id === leader && !process.exited);
  });
}

async function leadingManagerOf(cluster) {
  const { managers } = await cluster.json("cluster", "status");
  return cluster.managers.find(({ id }) =>
    id === managers.find(({ role }) => role === "leader").id
  );
}

async function assertQueueOpens(harness, program, present) {
  const cluster = await startQueue(harness, "t");
  const [leader, manager] = [await leaderOf(cluster), await leadingManagerOf(cluster)];
  const [lagging, current] = cluster.brokers.filter((broker) => broker !== leader);
  const [laggingManager, currentManager] = cluster.managers.filter((other) => other !== manager);
  await cluster.kill(lagging, laggingManager);
  await cluster.runOk(["topic", "create", "late"]);
  const producer = cluster.start("produce", "t");
  await producer.write(asText(numberedLines(100, 100)));
  await eventually("200 messages", async () => {
    return await cluster.runOk(["consume", "t"]) === asText(numberedLines(0, 200));
  });
  // Either of the two may lead by now, and only the leader can get a tail.
  const last = await leaderOf(cluster);
  const follower = last === leader ? current : leader;
  follower.process.signal("SIGSTOP");
  await producer.write(`${TAIL}\n`);
  await awaitTail(join(cluster.data, last.id));
  await Promise.all([producer.kill(), cluster.kill(last, follower, manager, currentManager)]);

  const at = ["--bootstrap", cluster.bootstrap];
  for (const { args } of [laggingManager, currentManager, lagging, follower]) {
    await program.serve(args);
  }
  assertEquals(await present(["consume", "t", ...at]), asText(numberedLines(0, 200)));
  assertStringIncludes(await present(["cluster", "level", ...at]), `level ${SERVED_LEVEL};`);
  assertStringIncludes(await present(["topic", "list", ...at]), "late");
  const next = await present(["consume", "t", "--group", "g", "--max", "2", ...at]);
  assertEquals(next, asText(numberedLines(40, 2)));
  await present(["produce", "t", ...at], asText(numberedLines(200, 1)));

  for (const { args } of [manager, last]) await program.serve(args);
  await present(["cluster", "status", "--wait", "--timeout", "1m", ...at]);
  const lead = async (...ids) => {
    await present(["cluster", "move", "t/0", "--to", ids.join(), ...at]);
    await eventually(`${ids[0]} to lead`, async () => {
      const { partitions } = JSON.parse(await present(["cluster", "status", "--json", ...at]));
      return partitions.find(({ topic }) => topic === "t").leader === ids[0];
    });
    assertEquals(await present(["consume", "t", ...at]), asText(numberedLines(0, 201)));
  };
  await lead(last.id, lagging.id, follower.id);
  // A new replica starts without a term, and replays the entries of the release.
  const own = ["--id", "b4", "--listen", freeAddress(), "--data", join(cluster.data, "b4")];
  await program.serve(["broker", ...own, "--managers", cluster.bootstrap]);
  await lead("b4", last.id, lagging.id);
}

const APPLICATIONS = {
  atm: {
    flags: ["--serve"],
    write: (name) => `deposit ${name} 1\n`,
    list: "accounts\n",
  },
  kv: { flags: [], write: (name) => `set ${name} 1\n`, list: "list\n" },
};

async function assertNodesOpen(application, harness, program, present) {
  const { flags, write, list } = APPLICATIONS[application];
  const places = ["n1", "n2", "n3"].map((id) => ({ id, address: freeAddress() }));
  const peers = places.map(({ id, address }) => `${id}=${address}`).join(",");
  const nodes = places.map(({ id, address }) => {
    const data = harness.temporaryPath(id);
    const own = ["--id", id, "--listen", address, "--data", data];
    const args = [application, ...own, "--peers", peers, ...flags];
    return { id, address, data, args, process: harness.start(...args) };
  });
  const connect = (...some) => [application, "--connect", some.map((one) => one.address).join()];
  const released = (input, words = connect(...nodes)) =>
    eventually(input, async () => {
      const { code, stdout, stderr } = await harness.run(words, input);
      assertEquals(code, 0, stderr);
      return stdout;
    });
  await released(write("early"));
  const [lagging, ...running] = nodes;
  await lagging.process.kill();
  await released(write("late"));
  const expected = await released(list);
  const status = JSON.parse(await released("status\n", [...connect(...running), "--json"]));
  const [leader, follower] = running.toSorted((one) => one.id === status.leader ? -1 : 1);
  const terminal = harness.start(...connect(leader));
  // The first write of a terminal opens its session.
  await terminal.write(write("late") + list);
  await terminal.line("stdout", /early/);
  follower.process.signal("SIGSTOP");
  await terminal.write(write(TAIL));
  await awaitTail(leader.data);
  await Promise.all([terminal, leader.process, follower.process].map((one) => one.kill()));

  for (const { args } of [lagging, follower]) await program.serve(args);
  const namesIn = (text) => text.match(/early|late|after|never/g).sort();
  assertEquals(namesIn(await present(connect(lagging), list)), namesIn(expected));
  await present(connect(follower), write("after"));
  await program.serve(leader.args);
  assertEquals(namesIn(await present(connect(leader), list)), ["after", "early", "late"]);
}

for (const release of sweepCases(RELEASES, (release) => SAMPLE.includes(release))) {
  const options = { ignore: !hasSources(release) };
  Deno.test(
    `a majority opens the killed queue of ${release}`,
    options,
    withRelease(release, assertQueueOpens),
  );
  for (const application of Object.keys(APPLICATIONS)) {
    const test = (...parts) => assertNodesOpen(application, ...parts);
    Deno.test(
      `a majority opens the killed ${application} of ${release}`,
      options,
      withRelease(release, test),
    );
  }
}

Deno.test(
  "a user's topic with the internal name is renamed, and keeps its messages and its group",
  { ignore: !hasSources(LEVEL_1_RELEASE) },
  withRelease(LEVEL_1_RELEASE, async (harness, program, present) => {
    const cluster = await startQueue(harness, COORDINATOR_TOPIC);
    await cluster.runOk(["topic", "create", "other"]);
    // Without the managers, the brokers know only the partitions that they have stored.
    await cluster.runOk(["produce", "other"], "1\n");
    await cluster.kill(...cluster.servers);
    const [topic, at] = [`renamed.${COORDINATOR_TOPIC}`, ["--bootstrap", cluster.bootstrap]];
    // The brokers raise their other partition, and stop before any manager has told them the name.
    for (const { args } of cluster.brokers) await program.serve(args);
    await eventually("the raise", async () => {
      for (const { id } of cluster.brokers) {
        const { stdout } = await program.run(["inspect", join(cluster.data, id), "--json"]);
        if (stdout.includes(`"level":${SERVED_LEVEL}`)) return true;
      }
      return false;
    });
    await program.stop();
    for (const round of [0, 1]) {
      for (const { args } of cluster.servers) await program.serve(args);
      assertEquals(await present(["consume", topic, ...at]), asText(numberedLines(0, 100)));
      const next = await present(["consume", topic, "--group", "g", "--max", "1", ...at]);
      assertEquals(next, asText(numberedLines(40 + round, 1)));
      assertEquals((await program.stop()).filter((status) => status !== 0), []);
    }
  }),
);

Deno.test(
  "a topic can be deleted although the old data fills its disk",
  { ignore: !hasSources(LEVEL_8_RELEASE) || skipWithoutMount() },
  withRelease(LEVEL_8_RELEASE, async (harness, program, present) => {
    const root = harness.temporaryDirectory();
    const disk = await SmallDisk.mount(root, "40m");
    harness.defer(async () => {
      await program.stop();
      await disk.unmount();
    });
    const address = freeAddress();
    const args = ["server", "--listen", address, "--data", join(root, "data")];
    const at = ["--bootstrap", address];
    const server = harness.start(...args);
    await server.line("stderr", /registered/);
    for (const topic of ["t", "kept"]) await harness.runOk(["topic", "create", topic, ...at]);
    await harness.runOk(["produce", "kept", ...at], "1\n");
    await harness.runOk(["produce", "t", ...at], `${"x".repeat(1_000)}\n`.repeat(8_000));
    await server.kill();
    disk.fill();
    await program.serve(args);
    // A start frees a little space.
    disk.fill();
    await present(["topic", "delete", "t", ...at]);
    assertEquals(await present(["consume", "kept", ...at]), "1\n");
    await present(["produce", "kept", ...at], "2\n");
  }),
);
