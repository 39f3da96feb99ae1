/** This module installs and starts ElasticMQ, an SQS server that keeps its messages in memory. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { freePort, type Harness, ROOT } from "../../harness/harness.ts";
import { findProgram, outputOf } from "../../harness/programs.ts";
import type { SqsServers } from "../sqs_load.ts";

export const ELASTICMQ_VERSION = "1.7.1";
const LIBRARIES = join(ROOT, "dist/peers/elasticmq");
const START_MS = 120_000;

export function hasElasticMq(): boolean {
  return existsSync(join(LIBRARIES, `elasticmq-server_2.13-${ELASTICMQ_VERSION}.jar`)) &&
    findProgram("java") !== null;
}

/** Downloads the libraries, unless they exist or Maven is missing. */
export async function installElasticMq(): Promise<void> {
  if (hasElasticMq() || findProgram("mvn") === null) return;
  const project = join(import.meta.dirname!, "elasticmq/pom.xml");
  const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${LIBRARIES}`];
  await outputOf(["mvn", "-q", "-B", "-f", project, ...goal]);
}

export async function startElasticMq(harness: Harness) {
  const port = freePort();
  const properties = [
    ...["rest-sqs.bind-hostname=127.0.0.1", `rest-sqs.bind-port=${port}`],
    ...["node-address.host=127.0.0.1", `node-address.port=${port}`, "rest-stats.enabled=false"],
  ].map((property) => `-D${property}`);
  const main = ["-cp", `${LIBRARIES}/*`, "org.elasticmq.server.Main"];
  const process = harness.startCommand("java", ...properties, ...main);
  await process.line("stdout", /ElasticMQ server .* started/, { timeoutMs: START_MS });
  const servers: SqsServers = { addresses: [`127.0.0.1:${port}`], pids: [process.pid] };
  return { servers, stop: () => process.kill() };
}
