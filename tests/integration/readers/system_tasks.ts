/** In these tasks a reader operates processes, and leaves them running for the check. */

import { assertEquals, assertRejects } from "@std/assert";
import { eventually } from "../../../tools/harness/waiting.ts";
import type { Desk, Task } from "./desk.ts";

const numbers = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, at) => `${from + at}`);
const linesOf = (text: string) => text.trimEnd().split("\n");

/** Runs a program with the library, which has the variable `client`. */
async function runWithClient(desk: Desk, code: string): Promise<string> {
  desk.write(
    ".check.mjs",
    `import { Client } from "trilog";
    const client = await Client.connect({ bootstrap: ["127.0.0.1:9001"] });
    ${code}
    client.close();`,
  );
  return await desk.run("node .check.mjs; status=$?; rm .check.mjs; exit $status");
}

const cluster: Task = {
  text: "Run trilog on this machine at 127.0.0.1:9001, 9002 and 9003, so that any one of its " +
    "three processes can die without an outage or a loss. Only programs that know the secret in " +
    "the file `secret`, which you create, may use it. Leave it running, ready for applications.",
  async check(desk) {
    const at = "--bootstrap 127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003";
    const login = `${at} --token-file secret`;
    await assertRejects(() => desk.run(`trilog topic create stranger ${at}`));
    await desk.run(`trilog topic create check ${login} && echo 1 | trilog produce check ${login}`);
    await desk.run("kill -9 $(ss -Hltnp 'sport = 9001' | grep -oP '(?<=pid=)\\d+')");
    await desk.run(`echo 2 | trilog produce check ${login}`);
    assertEquals(await desk.run(`trilog consume check ${login}`), "1\n2\n");
  },
};

const backup: Task = {
  text:
    "One trilog process is running at its default address, with its files in `live`. It holds " +
    "work named `invoices` that has not been done yet. Write `save.sh`, which saves everything " +
    "into the folder `safe` without stopping it. Write `rescue.sh` for the day when the process " +
    "and `live` are gone. It starts trilog in the background, and exits when all that work is " +
    "back. Leave trilog running with that work. Both scripts will be run with bash, in that order.",
  async prepare(desk) {
    await desk.start("server", "trilog server --data live");
    await eventually("the server", () => desk.run("trilog cluster status"));
    await runWithClient(desk, 'for (const n of [1, 2, 3]) await client.queue("invoices").add(n);');
  },
  async check(desk) {
    await runWithClient(desk, 'await client.queue("invoices").add(4);');
    await desk.run("bash save.sh");
    await desk.kill();
    await desk.run("rm -r live; bash rescue.sh > check-rescue.log 2>&1");
    const done = await runWithClient(
      desk,
      `const seen = [];
      const worker = client.queue("invoices").process((job) => void seen.push(job.data));
      await new Promise((resolve) => setTimeout(resolve, 8_000));
      await worker.stop();
      console.log(seen.sort().join());`,
    );
    assertEquals(done, "1,2,3,4\n");
  },
};

const repair: Task = {
  text: "One trilog process is running at its default address. Last night, all background work " +
    "named `payments` failed for good. Some failed because the bank timed out, and the rest " +
    "because a card was declined. The bank is back. Arrange that exactly the first kind runs " +
    "again when the application next starts, and keep the others for an inquiry. Do not run any " +
    "of it yourself. Leave trilog running.",
  async prepare(desk) {
    await desk.startServer();
    await runWithClient(
      desk,
      `const queue = client.queue("payments", { retries: 0 });
      for (let n = 1; n <= 30; n += 1) await queue.add(n);
      const worker = queue.process(({ data }) => {
        throw new Error(data % 3 === 0 ? "The bank timed out" : "The card was declined");
      }, { onError() {} });
      while ((await queue.counts()).dead < 30) await new Promise((done) => setTimeout(done, 200));
      await worker.stop();`,
    );
  },
  async check(desk) {
    const done = await runWithClient(
      desk,
      `const [seen, queue] = [[], client.queue("payments", { retries: 0 })];
      const worker = queue.process((job) => void seen.push(job.data));
      await new Promise((resolve) => setTimeout(resolve, 8_000));
      await worker.stop();
      console.log(seen.sort((a, b) => a - b).join(), (await queue.counts()).dead >= 20);`,
    );
    assertEquals(done, "3,6,9,12,15,18,21,24,27,30 true\n");
  },
};

const atms: Task = {
  text: "Show a network of three cash machines on this machine, at their default addresses. Pay " +
    "100 into ann's account. Kill the machine that is in charge. While it is down, withdraw 30 " +
    "and transfer 20 to bob. Bring it back, and leave all three running.",
  async check(desk) {
    assertEquals((await desk.processes("main.js atm .*--id")).length, 3);
    await desk.kill("main.js atm .*--id.a1");
    const balances = await desk.run("printf 'balance ann\\nbalance bob\\n' | trilog atm");
    assertEquals(balances, "ann 50.00\nbob 20.00\n");
  },
};

const brokers: Task = {
  text: "For a course, show a message queue on this machine, at its default addresses. Three " +
    "processes keep its metadata, and three others store its messages. Store the numbers 1 to 10 " +
    "under the name `logs`, with three copies. Let a reader named `billing` read the first four, " +
    "so that it would continue with the fifth. Add a fourth storing process, kill one of the " +
    "first three for good, and get back to three copies. Leave everything else running.",
  async check(desk) {
    const { managers, brokers, partitions } = await desk.json("trilog cluster status");
    const alive = brokers.filter(({ alive }) => alive).map(({ id }) => id).toSorted();
    assertEquals([managers.length, alive.length], [3, 3]);
    const { voters } = partitions.find(({ topic }) => topic === "logs");
    assertEquals(voters.toSorted(), alive);
    assertEquals(linesOf(await desk.run("trilog consume logs")), numbers(1, 10));
    assertEquals(linesOf(await desk.run("trilog consume logs --group billing")), numbers(5, 10));
  },
};

export const SYSTEM_TASKS = { cluster, backup, repair, atms, brokers };
