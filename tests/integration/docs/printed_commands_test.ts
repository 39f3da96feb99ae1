/**
 * These tests give queues and Kafka groups awkward names, and paste the commands that trilog prints
 * about them into a shell. The rule in tidy/printed_commands.ts covers the other printed commands.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { argumentWord } from "../../../lib/base/text/shell_words.ts";
import { Client } from "../../../lib/client/mod.ts";
import { eventually, withHarness } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Program } from "../../releases/program.ts";
import { requirePackage } from "../../support/packages.ts";
import { outputOf } from "../../../tools/harness/programs.ts";

const QUEUES = ["-mail", "--json", "-h", "--"];
const KAFKA_GROUPS = ["billing:v1", "it's $HOME; größe", "-x y", "tab\there", ".._plain"];

/** Runs a test with a function that runs a command line as bash splits it, and returns its output. */
async function withShell(test) {
  const program = await Program.load();
  await withHarness(async (harness) => {
    const { bootstrap } = await QueueCluster.oneServer(harness);
    const shell = async (line: string, { input = "", mayFail = false } = {}) => {
      const complete = line.includes(" --bootstrap ") ? line : `${line} --bootstrap ${bootstrap}`;
      const split = await outputOf(["bash", "-c", `printf '%s\\0' ${complete}`]);
      const { code, stdout, stderr } = await program.run(split.split("\0").slice(1, -1), input);
      assert(code === 0 || mayFail, `${line}: ${stderr}`);
      return stdout + stderr;
    };
    await test(shell, bootstrap);
  });
}

/** Returns the commands in a text that begin with these words. */
function commandsIn(text: string, words: string): string[] {
  return text.match(new RegExp(`trilog ${words} [^\\n()\`]*`, "g")) ?? [];
}

Deno.test("the printed commands act on exactly the queue whose name looks like a flag", () =>
  withShell(async (shell, bootstrap) => {
    const client = await Client.connect({ bootstrap: [bootstrap] });
    using _ = { [Symbol.dispose]: () => client.close() };
    for (const queue of QUEUES) {
      const name = argumentWord(queue);
      const refusal = await shell(`trilog produce ${name}`, { input: "job\n", mayFail: true });
      await shell(`${commandsIn(refusal, "topic create")[0]} --until-done`);
      const jobs = client.queue(queue, { retries: 0 });
      const worker = jobs.process(() => Promise.reject(new Error("failed")), { onError() {} });
      await assertRejects(async () => await (await jobs.add(1)).result(), Error, "failed");
      await worker.stop();
      await shell(`trilog group pause ${name}`);
      const describe = () => shell(`trilog group describe ${name}`);
      await shell(commandsIn(await describe(), "group resume")[0]);
      assertStringIncludes(await shell(`trilog group delete ${name} --help`), "Usage:");
      assertEquals(commandsIn(await describe(), "group resume"), []);
    }
    const advised = await eventually("a finding for each queue", async () => {
      const commands = commandsIn(await shell("trilog explain", { mayFail: true }), "job list");
      return commands.length === QUEUES.length ? commands : null;
    });
    const lists = await Promise.all(advised.map((command) => shell(command)));
    assertEquals(lists.map((list) => /(\S+)\/0\/0/.exec(list)[1]).sort(), QUEUES.toSorted());
  }));

Deno.test("the printed reset moves the Kafka group that it is about, and creates no other", () =>
  withShell(async (shell, bootstrap) => {
    const { Kafka, logLevel } = requirePackage("kafkajs");
    const admin = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).admin();
    await shell("trilog topic create -- -orders");
    await admin.connect();
    await using _ = { [Symbol.asyncDispose]: () => admin.disconnect() };
    const partitions = [{ partition: 0, offset: "500" }];
    await Promise.all(
      KAFKA_GROUPS.map((groupId) => admin.setOffsets({ groupId, topic: "-orders", partitions })),
    );
    const advised = await eventually("a finding for each group", async () => {
      const commands = commandsIn(await shell("trilog explain", { mayFail: true }), "group reset");
      return commands.length === KAFKA_GROUPS.length ? commands : null;
    });
    for (const groupId of KAFKA_GROUPS) {
      const [reset] = commandsIn(
        await shell(`trilog group describe ${argumentWord(groupId)}`),
        "group reset",
      );
      assert(advised.some((command) => command.startsWith(reset)), `${reset} is not in ${advised}`);
      await shell(reset);
      const [fetched] = await admin.fetchOffsets({ groupId, topics: ["-orders"] });
      assertEquals(fetched.partitions[0].offset, "0", reset);
    }
    const listed = (await shell("trilog group list --json")).trim().split("\n");
    assertEquals(listed.map((line) => JSON.parse(line).group).sort(), KAFKA_GROUPS.toSorted());
  }));
