/** The trials of copies share a real lone server, a load of workflows, and the check that it works. */

import { assert, assertEquals } from "@std/assert";
import { Client } from "../../../lib/client/mod.ts";
import {
  eventually,
  type Harness,
  type RunningProcess,
  sleep,
} from "../../../tools/harness/harness.ts";
import { Agents } from "../../server/copies/agents.ts";

export const NEW_JOBS = 50;
/** The messages of the load go to these queues, and its jobs come from as many workflows. */
const QUEUES = 4;
const WAITING_AGENTS = 4;
const REMEDY = /trilog recover \S+ --accept-loss/;

export type Reaction = "starts" | "warns" | "jumps" | "refuses";

export class LoneServer {
  process!: RunningProcess;
  /** Each start gets a new port, as a copy often gets a new machine. */
  address = "";
  private oldAgents = 0;

  constructor(
    private readonly harness: Harness,
    private readonly flags: readonly string[] = [],
  ) {}

  /** Starts the server, and returns what it has made of its directory. */
  async start(data: string, program: readonly string[] = this.harness.launcher): Promise<Reaction> {
    const words = ["server", "--data", data, "--listen", "127.0.0.1:0", "--json", ...this.flags];
    const process = this.process = this.harness.startCommand(...program, ...words);
    await eventually(
      "the server starts or exits",
      () => process.exited || process.text("stdout") !== "",
    );
    if (process.exited) return await process.status().then(() => "refuses");
    await process.line("stderr", /listening on/);
    this.address = JSON.parse((await process.line("stdout", /./)).text).address;
    const log = process.text("stderr");
    if (log.includes("is a copy, which the server makes consistent")) return "jumps";
    return log.includes("looks like a copy") ? "warns" : "starts";
  }

  /** Stops the server, runs the command that it has printed, and starts it again. */
  async applyRemedy(data: string): Promise<void> {
    const [command] = REMEDY.exec(this.process.text("stderr")) ?? [];
    assert(command !== undefined, `no remedy in: ${this.process.text("stderr")}`);
    await this.process.terminate();
    await this.harness.runOk(command.split(" ").slice(1));
    assertEquals(await this.start(data), "jumps", this.process.text("stderr"));
  }

  /** Adds jobs and topics until the returned function is called. */
  async startLoad(): Promise<() => Promise<void>> {
    const client = await Client.connect({ bootstrap: [this.address] });
    const { workflows, stop } = startWorkers(client, new Set());
    await Promise.all(workflows.map(async (workflow) => (await workflow.add("old")).result()));
    let isStopped = false;
    const adding = (async () => {
      for (let round = 1; !isStopped; round += 1) {
        await Promise.all(workflows.map((workflow) => workflow.add("old".repeat(100))));
        if (round % 50 === 0) await client.queue(`old-${round}`).add("old");
        await sleep(20);
      }
    })();
    return async () => {
      isStopped = true;
      await adding.finally(stop).finally(() => client.close());
    };
  }

  /** Parks agents with large values, and ends the older ones, until the returned function is called. */
  async startAgents(): Promise<() => Promise<void>> {
    const client = await Client.connect({ bootstrap: [this.address] });
    const agents = new Agents(client);
    const parkNext = async () => {
      const number = this.oldAgents++;
      await agents.park(`old-${number}`);
      if (number >= WAITING_AGENTS) await agents.finish(`old-${number - WAITING_AGENTS}`);
    };
    while (this.oldAgents < WAITING_AGENTS) await parkNext();
    let isStopped = false;
    const adding = (async () => {
      for (; !isStopped; await sleep(300)) await parkNext();
    })();
    return async () => {
      isStopped = true;
      await adding.finally(() => agents.stop()).finally(() => client.close());
    };
  }

  /** Checks that new agents run, and returns what has become of the old ones, if there were any. */
  async checkAgents(): Promise<string> {
    const client = await Client.connect({ bootstrap: [this.address] });
    const agents = new Agents(client);
    const ids = (prefix: string, length: number) =>
      Array.from({ length }, (_, number) => `${prefix}-${number}`);
    try {
      await Promise.all(ids("new", WAITING_AGENTS).map((id) => agents.park(id)));
      const old = await Promise.all(ids("old", this.oldAgents).map((id) => agents.outcomeOf(id)));
      await Promise.all(ids("new", WAITING_AGENTS).map((id) => agents.finish(id)));
      const count = (outcome: string) => old.filter((one) => one === outcome).length;
      return `old agents done: ${count("done")}, dead of a lost value: ${count("dead")}, ` +
        `lost with their message: ${count("lost")}`;
    } finally {
      await agents.stop().finally(() => client.close());
    }
  }

  /** Checks that new jobs run, that each of their messages arrives once, and that a new topic is empty. */
  async assertWorks(): Promise<void> {
    const client = await Client.connect({ bootstrap: [this.address] });
    const ran = new Set<string>();
    const { workflows, stop } = startWorkers(client, ran);
    const prefix = `new-${crypto.randomUUID().slice(0, 8)}`;
    const names = Array.from({ length: NEW_JOBS }, (_, number) => `${prefix}-${number}`).sort();
    const ofThisCheck = (all: Iterable<string>) => [...all].filter((one) => one.startsWith(prefix));
    try {
      const jobs = await Promise.all(names.map((name, at) => workflows[at % QUEUES].add(name)));
      await Promise.all(jobs.map((job) => job.result({ timeoutMs: 120_000 })));
      assertEquals(ofThisCheck(ran).sort(), names, "the new jobs that ran");
      await eventually("all messages of the new jobs arrive once", async () => {
        assertEquals(ofThisCheck(await readLedgers(client)).sort(), names);
        return true;
      });
      await client.createTopic(prefix, { partitions: 1 });
      const start = await client.offset(prefix, 0, "earliest");
      const end = await client.offset(prefix, 0, "latest");
      assertEquals([end, end % 1e12], [start, 0], "the end of a new topic");
    } finally {
      await stop().finally(() => client.close());
    }
  }
}

function startWorkers(client: Client, ran: Set<string>) {
  const numbers = Array.from({ length: QUEUES }, (_, number) => number);
  const workflows = numbers.map((at) =>
    client.workflow<string, void>(`invoices-${at}`, { version: 1 })
  );
  const workers = workflows.map((workflow, at) => {
    const ledger = client.queue<string>(`ledger-${at}`);
    return workflow.process(async (job) => {
      await job.step("book", ({ send }) => send(ledger, job.data));
      ran.add(job.data);
    }, { concurrency: 10, onError() {} });
  });
  return { workflows, stop: async () => void await Promise.all(workers.map((one) => one.stop())) };
}

async function readLedgers(client: Client): Promise<string[]> {
  const values: string[] = [];
  for (let at = 0; at < QUEUES; at += 1) {
    const topic = `ledger-${at}`;
    const end = await client.offset(topic, 0, "latest");
    const reader = client.reader(topic, 0, { from: await client.offset(topic, 0, "earliest") });
    while (reader.offset < end) {
      const { records } = await reader.next();
      values.push(...records.map(({ value }) => JSON.parse(new TextDecoder().decode(value!))));
    }
  }
  return values;
}
