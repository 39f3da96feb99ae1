/** A lone trilog server is filled once, and then backed up and restored by each build. */

import { copySync } from "@std/fs";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { produceMethod } from "../../../lib/protocol/mod.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { mapConcurrently } from "../../../lib/cli/backup/concurrency.ts";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { freeAddress, type Harness, sleep } from "../../harness/harness.ts";
import { generate, TOPIC } from "../age/generate.ts";
import { createOldTopic, PATIENCE_MS } from "../age/old_topic.ts";
import { type Cost, costOf, type Costs } from "./cost.ts";
import type { DataSet } from "./data_sets.ts";

const CONCURRENT_SENDS = 200;
/** A server that has just started still elects leaders and compiles code. */
const SETTLE_MS = 1_000;
const SAMPLE_MS = 5;

export interface TrilogCosts extends Costs {
  readonly fileBytes: number;
  /** The cost of a restore from standard input, and the peak size of its temporary files. */
  readonly stream: Cost;
  readonly temporaryBytes: number;
}

/** A data directory keeps the address of its server. */
export interface Source {
  readonly data: string;
  readonly address: string;
}

async function startServer(harness: Harness, program: string, source: Source, ...flags: string[]) {
  const words = ["server", "--listen", source.address, "--data", source.data, ...flags];
  const server = harness.startCommand(program, ...words);
  await server.line("stderr", /registered/, { timeoutMs: PATIENCE_MS });
  return server;
}

function newSource(harness: Harness): Source {
  return { data: join(harness.temporaryDirectory(), "data"), address: freeAddress() };
}

/** `program` must be the oldest build, so that all builds can open the directory. */
export async function fill(harness: Harness, program: string, set: DataSet): Promise<Source> {
  const source = newSource(harness);
  const server = await startServer(harness, program, source);
  const client = await Client.connect({ bootstrap: [source.address] }, PATIENCE_MS);
  await createOldTopic(client);
  if (set.generatedBatches === 0) await sendSingly(client, set);
  await client.close();
  await server.terminate();
  if (set.generatedBatches > 0) generate([join(source.data, "broker")], set.generatedBatches);
  return source;
}

/** A producer would join concurrent messages into batches, and sequential ones would take minutes. */
async function sendSingly(client: Client, set: DataSet): Promise<void> {
  const positions = Array.from({ length: set.messages }, (_, position) => position);
  await mapConcurrently(positions, CONCURRENT_SENDS, (position) => {
    const { key, value, headers } = set.messageAt(position);
    const builder = new BatchBuilder(512);
    const encoded = headers.map((header) => ({ ...header, value: utf8(header.value) }));
    builder.add(key === null ? null : utf8(key), value, Date.now(), encoded);
    const request = { batch: builder.finish(), acks: "quorum" } as const;
    return client.partitionRequest(TOPIC, 0, produceMethod, request, { deadlineMs: PATIENCE_MS });
  });
}

export async function measureTrilog(
  harness: Harness,
  program: string,
  filled: Source,
  set: DataSet,
): Promise<TrilogCosts> {
  const source = { ...newSource(harness), address: filled.address };
  copySync(filled.data, source.data, { preserveTimestamps: true });
  const file = harness.temporaryPath("cluster.backup");
  /** Runs a line of the shell, in which $0 is the program and $1 the file, against a new server. */
  const run = async (target: Source, line: string, watch?: (pid: number) => void) => {
    const flags = target === source ? [] : ["--start-closed"];
    const server = await startServer(harness, program, target, ...flags);
    await harness.runWith(program, ["cluster", "status", "--bootstrap", target.address]);
    await sleep(SETTLE_MS);
    const cost = await costOf(server.pid, async () => {
      const script = `exec "$0" cluster ${line} --json --bootstrap ${target.address}`;
      const command = harness.startCommand("sh", "-c", script, program, file);
      const sampler = watch && setInterval(watch, SAMPLE_MS, command.pid);
      const status = await command.status(10 * PATIENCE_MS).finally(() => clearInterval(sampler));
      // The topic also has the message of the transaction that has raised its feature level.
      if (status === 0 && JSON.parse(command.text("stdout")).messages === set.messages + 1) return;
      throw new Error(`Cannot run ${line}: ${command.text("stdout")} ${command.text("stderr")}`);
    });
    await server.kill();
    Deno.removeSync(target.data, { recursive: true });
    return cost;
  };
  const backup = await run(source, 'backup "$1" --with-data');
  const restore = await run(newSource(harness), 'restore "$1"');
  const help = await harness.runWith(program, ["cluster", "restore", "--help"]);
  let temporaryBytes = 0;
  const stream = await run(
    newSource(harness),
    `restore - ${help.stdout.includes("--direct") ? "--direct" : ""} < "$1"`,
    (pid) => temporaryBytes = Math.max(temporaryBytes, unnamedBytesOf(pid)),
  );
  return { backup, restore, stream, temporaryBytes, fileBytes: Deno.statSync(file).size };
}

/** Returns the size of the temporary files that a restore has open, which no directory lists. */
function unnamedBytesOf(pid: number): number {
  try {
    return [...Deno.readDirSync(`/proc/${pid}/fd`)]
      .map(({ name }) => `/proc/${pid}/fd/${name}`)
      .filter((path) => Deno.readLinkSync(path).includes("/trilog-backup-"))
      .reduce((sum, path) => sum + Deno.statSync(path).size, 0);
  } catch {
    // The process has just closed a file, or has ended.
    return 0;
  }
}
