/**
 * This benchmark (`deno task bench runaway`) lets a stream fill the disks of one server and of three.
 * Meanwhile it adds a backlog of jobs, and then works it off. It fails if a job is refused. It takes
 * under a minute, and needs the right to mount a tmpfs.
 */

import { join } from "@std/path";
import { toTrilogError } from "../../lib/base/errors.ts";
import { Client } from "../../lib/client/mod.ts";
import { SmallDisk } from "../../lib/verify/chaos/small_disk.ts";
import { eventually, freeAddress, type Harness, nowMs, withHarness } from "../harness/harness.ts";
import { report } from "./figures.ts";

const MIB = 2 ** 20;
/** A disk of this size has the smallest default margin, 32 MiB. */
const DISK = "200m";
const JOB = new Uint8Array(16 * 1024);
/** The backlog is half the margin. */
const JOBS = 16 * MIB / JOB.length;
const LINES = new Uint8Array(256 * 1024);
const SENDERS = 8;
const TIMEOUT_MS = 60_000;

async function startServers(harness: Harness, count: number): Promise<Client> {
  const bootstrap = Array.from({ length: count }, () => freeAddress());
  const servers = [];
  for (const address of bootstrap) {
    const disk = await SmallDisk.mount(harness.temporaryDirectory(), DISK);
    if (typeof disk === "string") throw new Error(`Cannot make a small disk: ${disk}. Run as root`);
    harness.defer(() => disk.unmount());
    const flags = ["--listen", address, "--data", join(disk.directory, "data")];
    servers.push(
      harness.start("server", ...flags, ...count > 1 ? ["--join", bootstrap.join()] : []),
    );
  }
  for (const server of servers) {
    await server.line("stderr", /registered/, { timeoutMs: TIMEOUT_MS });
  }
  return await Client.connect({ bootstrap }, TIMEOUT_MS);
}

/** A stream whose senders keep trying, however often they are refused. */
class Runaway {
  storedBytes = 0;
  isRefused = false;
  private isStopped = false;
  private readonly senders: Promise<void>[];

  constructor(private readonly client: Client) {
    this.senders = Array.from({ length: SENDERS }, () => this.send());
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.senders);
  }

  private async send(): Promise<void> {
    const producer = this.client.producer({ deliveryMs: 3_000, lingerMs: 0 });
    while (!this.isStopped) {
      await producer.send("logs", { value: LINES }).then(
        () => this.storedBytes += LINES.length,
        (thrown) => this.isRefused ||= toTrilogError(thrown).message.includes("full"),
      );
    }
  }
}

async function measure(harness: Harness, count: number): Promise<string[]> {
  const client = await startServers(harness, count);
  harness.defer(() => client.close());
  await client.createTopic("mail", { partitions: 1, untilDone: true });
  await client.jobs("mail").configure({ topics: ["mail"] });
  await client.createTopic("logs", { partitions: 3 });
  const runaway = new Runaway(client);
  const producer = client.producer({ deliveryMs: 10_000, lingerMs: 0 });
  let [added, finished, longestMs] = [0, 0, 0];
  try {
    await eventually("the stream is refused", () => runaway.isRefused, TIMEOUT_MS);
    // Nothing frees space meanwhile, so the library's retries cannot hide a refusal.
    for (; added < JOBS; added += 1) {
      const beganMs = nowMs();
      if (!await producer.send("mail", { value: JOB }).catch(console.error)) break;
      longestMs = Math.max(longestMs, nowMs() - beganMs);
    }
    const worker = client.process(
      "mail",
      { group: "mail", concurrency: 50 },
      () => void (finished += 1),
    );
    await eventually("the jobs are finished", () => finished >= added, TIMEOUT_MS);
    await worker.stop();
  } finally {
    await runaway.stop();
  }
  if (added < JOBS) Deno.exitCode = 1;
  const mib = (bytes: number) => `${(bytes / MIB).toFixed(1)} MiB`;
  return [
    count,
    mib(runaway.storedBytes),
    mib(added * JOB.length),
    JOBS - added,
    finished,
    `${Math.round(longestMs)} ms`,
  ].map(String);
}

if (import.meta.main) {
  const rows = [];
  for (const count of [1, 3]) rows.push(await withHarness((harness) => measure(harness, count)));
  await report(
    null,
    ["servers", "stream", "backlog", "refused jobs", "finished", "longest add"],
    rows,
  );
}
