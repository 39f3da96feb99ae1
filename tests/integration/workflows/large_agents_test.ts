/**
 * An agent in each language stores 300 pages of 50 KB and one value of 4 MiB on three servers. Each
 * of its stages meets a fault. Its result is the hash of all values as its last run has read them.
 */

import { createHash } from "node:crypto";
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { eventually, type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { skipOnWindows } from "../../../tools/harness/skipping.ts";
import { LARGEST, pageOf, PAGES, PAGES_PER_STAGE } from "./agent_pages.ts";

const FORMS = ["typescript", "blocking", "asyncio"];
const WORKER = join(import.meta.dirname!, "agent_worker");
const SETTINGS = { version: 1, leaseMs: 3_000, backoffMs: 0 };

async function startCluster(harness: Harness) {
  const servers = new Servers(harness);
  const bootstrap = servers.cluster.bootstrap = servers.addresses.join(",");
  const start = (at: number) => servers.started(at + 1, "--join", bootstrap);
  const running = await Promise.all([0, 1, 2].map(start));
  await servers.waitForSize(3, 3);
  const client = await Client.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());
  const agents = FORMS.map((form) => client.workflow(form, SETTINGS));
  return { commands: servers.cluster, bootstrap, start, running, client, agents };
}

class Stages {
  readonly journal: string;

  constructor(private readonly harness: Harness, private readonly python: string, public cluster) {
    this.journal = harness.temporaryPath("journal");
    Deno.writeTextFileSync(this.journal, "");
  }

  startWorker(form: string, version: number) {
    const args = [this.cluster.bootstrap, this.journal, String(version)];
    const path = `PYTHONPATH=${join(PACKAGE, "src")}`;
    return form === "typescript"
      ? this.harness.startCommand(Deno.execPath(), "run", "-A", `${WORKER}.ts`, ...args)
      : this.harness.startCommand("env", path, this.python, "-B", `${WORKER}.py`, ...args, form);
  }

  /** Resolves when an agent has stored this many pages of a stage. */
  reached(form: string, stage: number, pages: number) {
    const line = `${form} has ${stage * PAGES_PER_STAGE + pages - 1}\n`;
    return eventually(line, () => Deno.readTextFileSync(this.journal).includes(line));
  }

  /** Lets the agents run one stage, during which `fault` happens. */
  async run(stage: number, fault?: () => Promise<unknown>): Promise<void> {
    const signal = (agent) => agent.job({ id: "agent" }).signal(`stage-${stage}`);
    await Promise.all([...this.cluster.agents.map(signal), fault?.()]);
    await Promise.all(FORMS.map((form) => this.reached(form, stage, PAGES_PER_STAGE)));
  }
}

/** Returns the steps that have run after a handler had received their values. */
function repeatedSteps(journal: string): string[] {
  const stored = new Set<string>();
  return journal.split("\n").filter((line) => {
    if (line.includes(" has ")) stored.add(line.replace(" has ", " runs "));
    return stored.has(line);
  });
}

function expectedHash(): string {
  const values = Array.from({ length: PAGES }, (_, page) => pageOf(page));
  values.splice(PAGES_PER_STAGE + 1, 0, LARGEST);
  return createHash("sha256").update(`${values.join("")}summary`).digest("hex");
}

Deno.test("the check of the journal finds a stored step that runs again", () => {
  assertEquals(repeatedSteps("a runs 1\na runs 1\na has 1\nb runs 1\na runs 1\n"), ["a runs 1"]);
});

skippedIf(skipOnWindows("a Unix shell or signals") || findModernPython() === null).test(
  "agents of 19 MB outlast killed workers and leaders, a deployment and a restore",
  async (harness) => {
    const [python, first] = await Promise.all([pythonWithTools(), startCluster(harness)]);
    const stages = new Stages(harness, python, first);
    const workers = FORMS.map((form) => stages.startWorker(form, 1));
    await Promise.all(first.agents.map((agent) => agent.add(null, { id: "agent" })));
    const replaceWorkers = (stage: number, version: number, signal: Deno.Signal) =>
      Promise.all(FORMS.map(async (form, at) => {
        await stages.reached(form, stage, 20);
        workers[at].signal(signal);
        workers[at] = stages.startWorker(form, version);
      }));
    await stages.run(0, () => replaceWorkers(0, 1, "SIGKILL"));
    // Every leader is killed, because every server is. The first kill meets the largest values.
    for (const [at, form] of FORMS.entries()) {
      await stages.run(at + 1, async () => {
        await stages.reached(form, at + 1, 1);
        await first.running[at].kill();
      });
      first.running[at] = await first.start(at);
    }
    await stages.run(4, () => replaceWorkers(4, 2, "SIGTERM"));

    const backup = harness.temporaryPath("agents.backup");
    await first.commands.runOk(["cluster", "backup", backup]);
    await first.client.close();
    await Promise.all([...workers, ...first.running].map((process) => process.kill()));
    const second = stages.cluster = await startCluster(harness);
    await second.commands.runOk(["cluster", "restore", backup]);
    for (const form of FORMS) stages.startWorker(form, 2);
    await stages.run(5);

    const results = second.agents.map((agent) => agent.job({ id: "agent" }).result());
    assertEquals(await Promise.all(results), FORMS.map(expectedHash));
    assertEquals(repeatedSteps(Deno.readTextFileSync(stages.journal)), []);
  },
);
