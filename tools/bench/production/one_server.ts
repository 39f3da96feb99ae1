/** This module measures how long a job of each client waits on one server, with TLS and without. */

import { join } from "@std/path";
import { startServer } from "../../harness/one_server.ts";
import { pythonWithTools } from "../../harness/python_tools.ts";
import { withHarness } from "../../harness/harness.ts";
import { findProgram, findPython } from "../../harness/programs.ts";
import { type Build, bundleLibrary } from "../checkouts.ts";
import { measureInterleaved, median } from "../figures.ts";
import { askerOf } from "../peers/node_program.ts";
import { APPLICATION, createSecrets } from "./system.ts";
import { tlsFlags } from "./trilog.ts";

const PYTHON_APPLICATION = join(import.meta.dirname!, "application.py");
const HOST = "127.0.0.1";
const WARMING_JOBS = 1_000;
const ROUND_MS = 200;
/** The last job finishes in this pause, but a delayed acknowledgement of TCP is still outstanding. */
const PAUSE_MS = 8;

export interface ClientKind {
  readonly title: string;
  readonly kind: string;
  /** Returns null if the client is not installed. */
  command(): Promise<string[]> | string[] | null;
}

export interface MedianWaits {
  readonly plainMs: number;
  readonly tlsMs: number;
}

const onNode = () => findProgram("node") === null ? null : ["node", APPLICATION];
const onDeno = () => [Deno.execPath(), "run", "--quiet", "-A", "--no-config", APPLICATION];
const onPython = async () => [await pythonWithTools(), PYTHON_APPLICATION];
const withLibrdkafka = () => {
  const python = findPython("confluent_kafka");
  return python === null ? null : [python, PYTHON_APPLICATION];
};

export const CLIENTS: Readonly<Record<string, ClientKind>> = {
  node: { title: "TypeScript on Node.js", kind: "trilog", command: onNode },
  deno: { title: "TypeScript on Deno", kind: "trilog", command: onDeno },
  python: { title: "Python, blocking", kind: "blocking", command: onPython },
  asyncio: { title: "Python, asyncio", kind: "asyncio", command: onPython },
  http: { title: "HTTP", kind: "http", command: onNode },
  sqs: { title: "SQS", kind: "sqs", command: onNode },
  kafka: { title: "Kafka, librdkafka", kind: "kafka", command: withLibrdkafka },
};

/** The clients must be installed. Each exits before the next one starts. */
export function measureClients(
  build: Build,
  clients: readonly ClientKind[],
  rounds: number,
): Promise<MedianWaits[]> {
  return withHarness(async (harness) => {
    const secrets = await createSecrets(harness, [HOST]);
    const { authorityFile } = secrets;
    const [library, plain, secure] = await Promise.all([
      bundleLibrary(harness, build),
      startServer(harness),
      startServer(harness, ...tlsFlags(secrets, HOST)),
    ]);
    const variables = [
      `PYTHONPATH=${join(build.folder, "python/src")}`,
      `NODE_EXTRA_CA_CERTS=${authorityFile}`,
    ];
    const startPair = (command: readonly string[], kind: string, queue: string) =>
      [{ addresses: [plain] }, { addresses: [secure], authorityFile }].map((server) => {
        const target = JSON.stringify({ kind, library, queues: [queue], ...server });
        const program = harness.startCommand("env", ...variables, ...command, target);
        const stop = () => program.endInput().then(() => program.assertExitsWith(0, ""));
        return { ask: askerOf(program), stop };
      });
    const warming = startPair(onDeno(), "trilog", "warming");
    await Promise.all(warming.map(({ ask, stop }) => ask("warm", WARMING_JOBS).then(stop)));
    const results: MedianWaits[] = [];
    for (const [at, client] of clients.entries()) {
      const pair = startPair((await client.command())!, client.kind, `jobs-${at}`);
      const round = ({ ask }: typeof pair[0]) => ask("sequential", ROUND_MS, PAUSE_MS);
      await Promise.all(pair.map(round));
      const [plainMs, tlsMs] = (await measureInterleaved(rounds, pair, round))
        .map((waits) => median(waits.flat()));
      results.push({ plainMs, tlsMs });
      await Promise.all(pair.map(({ stop }) => stop()));
    }
    return results;
  }, build.program);
}
