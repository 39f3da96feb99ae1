/**
 * This module installs the clients in ~/.cache/trilog-kafka, and returns the command of each.
 *
 * A command takes the comma-separated topics, and then `ADDRESS,GROUP,ISOLATION_LEVEL` for each
 * consumer. The consumers start at the first offset and commit automatically. They print
 * `GROUP TOPIC PARTITION OFFSET VALUE_BYTES` for each message, and run until they are killed or fail.
 *
 * Their timeouts are minutes long, because a member that is expelled on a busy machine would repeat
 * messages. Their heartbeats and fetches are infrequent, to save processor time. All other settings
 * are the client's defaults.
 */

import { join } from "@std/path";
import { findProgram, findPython, outputOf } from "../../../../tools/harness/programs.ts";
import { skipIf } from "../../../../tools/harness/skipping.ts";
import { CACHE, installOnce } from "../../../../tools/harness/installation.ts";
import { findJavaPrograms } from "../java.ts";

const SOURCES = import.meta.dirname!;
const INSTALLED = join(CACHE, "trilog-kafka");
const PYTHON = {
  "confluent-kafka": "2.17.0",
  "kafka-python": "3.0.13",
  "aiokafka": "0.15.0",
  // Without it, kafka-python needs seconds for the checksum of each large batch.
  "crc32c": "2.9.post0",
};
const OLD_LIBRDKAFKA = "1.9.2";
const GO_MODULE = join(SOURCES, "go");

export interface Client {
  readonly name: string;
  readonly version: string;
  /** The version of Fetch to which it is limited, so that it gets hidden markers as kafka-go does. */
  readonly fetchVersion?: number;
  /** Whether it commits only the offsets of messages, so that a lag remains also on Kafka. */
  readonly keepsLag?: true;
  /** Installs the client. If this machine cannot, prints the reason and returns null. */
  command(): Promise<readonly string[] | null>;
}

export function titleOf({ name, version, fetchVersion }: Client): string {
  return `${name} ${version}${fetchVersion === undefined ? "" : ` with Fetch ${fetchVersion}`}`;
}

/** A registry that fails says nothing about trilog, so the client is skipped with that reason. */
async function hasDownloaded(what: string, download: Promise<unknown>): Promise<boolean> {
  try {
    await download;
    return true;
  } catch (thrown) {
    const reason = `not installed: ${what}, because the download failed`;
    console.log(`${reason}\n${(thrown as Error).message}`);
    skipIf(true, reason);
    return false;
  }
}

async function javaCommand(): Promise<string[] | null> {
  const java = await findJavaPrograms();
  return java && [...java, "GapConsumers"];
}

async function pythonCommand(client: string): Promise<string[] | null> {
  const python = findPython("ensurepip");
  if (python === null) return null;
  const directory = join(INSTALLED, "python");
  const packages = Object.entries(PYTHON).map((entry) => entry.join("=="));
  const installing = installOnce(directory, packages, async () => {
    await outputOf([python, "-m", "venv", directory]);
    await outputOf([join(directory, "bin/pip"), "install", ...packages]);
  });
  if (!await hasDownloaded("the Kafka clients for Python", installing)) return null;
  return [join(directory, "bin/python"), join(SOURCES, "consumers.py"), client];
}

/** PyPI has no build of librdkafka 1 for a current Python, so this one comes from conda-forge. */
async function oldLibrdkafkaCommand(): Promise<string[] | null> {
  const conda = findProgram("micromamba, mamba or conda", ["micromamba", "mamba", "conda"]);
  if (conda === null) return null;
  const directory = join(INSTALLED, "librdkafka-1");
  const prefix = join(directory, "environment");
  const packages = ["python-confluent-kafka", "librdkafka"]
    .map((name) => `${name}=${OLD_LIBRDKAFKA}`).concat("python=3.11");
  const flags = ["--yes", "--override-channels", "--channel", "conda-forge", "--prefix", prefix];
  const create = () => outputOf([conda, "create", ...flags, ...packages]);
  if (!await hasDownloaded("librdkafka 1", installOnce(directory, packages, create))) return null;
  return [join(prefix, "bin/python"), join(SOURCES, "consumers.py"), "confluent_kafka"];
}

function goClient(name: string, variant: string = name): Client {
  const read = (file: string) => Deno.readTextFileSync(join(GO_MODULE, file));
  const version = new RegExp(`/${name} v(\\S+)`).exec(read("go.mod"))![1];
  const command = async () => {
    const go = findProgram("Go 1.27", ["go"], ["-C", GO_MODULE, "list", "-m"]);
    if (go === null) return null;
    const download = outputOf([go, "-C", GO_MODULE, "mod", "download"]);
    if (!await hasDownloaded("the Kafka clients for Go", download)) return null;
    const directory = join(INSTALLED, "go");
    const program = join(directory, "consumers");
    const build = [go, "build", "-buildvcs=false", "-o", program, "."];
    const options = { cwd: GO_MODULE, env: { CGO_ENABLED: "0" } };
    await installOnce(directory, ["go.mod", "main.go"].map(read), () => outputOf(build, options));
    return [program, variant];
  };
  return { name, version, command, keepsLag: true };
}

function kafkaJsCommand(): Promise<string[]> {
  const program = join(SOURCES, "kafkajs_consumers.ts");
  return Promise.resolve([Deno.execPath(), "run", "--quiet", "-A", "--no-check", program]);
}

export const CLIENTS: readonly Client[] = [
  { name: "Java", version: "4.4.0", command: javaCommand },
  { name: "librdkafka", version: OLD_LIBRDKAFKA, command: oldLibrdkafkaCommand },
  {
    name: "librdkafka",
    version: PYTHON["confluent-kafka"],
    command: () => pythonCommand("confluent_kafka"),
  },
  goClient("franz-go"),
  goClient("sarama"),
  { ...goClient("sarama", "sarama-fetch-10"), fetchVersion: 10 },
  goClient("kafka-go"),
  { name: "kafkajs", version: "2.2.4", command: kafkaJsCommand, keepsLag: true },
  { name: "kafka-python", version: PYTHON["kafka-python"], command: () => pythonCommand("kafka") },
  {
    name: "kafka-python",
    version: PYTHON["kafka-python"],
    fetchVersion: 10,
    command: () => pythonCommand("kafka-fetch-10"),
  },
  { name: "aiokafka", version: PYTHON.aiokafka, command: () => pythonCommand("aiokafka") },
];
