/** This module gives the tests one interface to several third-party Kafka clients. */

import { join } from "@std/path";
import { type Harness, sleep } from "../../../tools/harness/harness.ts";
import { kcatFlags } from "./kcat.ts";

/** The number of distinct keys, which messages use in round-robin order. */
export const KEYS = 100;

/**
 * A sequence of messages with the value `line N` and the key `N % KEYS`, starting at N = `first`.
 */
export interface Load {
  readonly topic: string;
  readonly codec: string;
  readonly first: number;
  readonly count: number;
  /** The delay after every hundred messages, in milliseconds. */
  readonly pauseMs: number;
}

/** The settings with which a client connects to a cluster. */
export interface Connection {
  /** The comma-separated broker addresses. */
  readonly servers: string;
  /**
   * The password login over TLS, or null for plaintext without a login. `ca` is the path of the CA
   * certificate.
   */
  readonly login: { readonly ca: string; readonly user: string; readonly password: string } | null;
}

export interface KafkaClient {
  /** The compression codecs that the client supports on this machine. */
  readonly codecs: readonly string[];
  /** Whether the client's retries never store a message twice. */
  readonly isIdempotent: boolean;
  /** Produces the load, and returns `failed N` followed by the first error. */
  produce(load: Load): Promise<string>;
  /** Returns the sorted values of a topic's messages from a given time onwards. */
  since(topic: string, timeMs: number): Promise<readonly string[]>;
  /** Creates, alters and deletes a topic, and reports the results. It is null if unsupported. */
  readonly administer: ((topic: string) => Promise<string>) | null;
  /** Describes and deletes a consumer group. It is null if unsupported. */
  readonly removeGroup: ((group: string) => Promise<string>) | null;
}

/** Removes the duplicates that a non-idempotent client may have sent during a leader change. */
export function withoutDuplicates(
  client: KafkaClient,
  values: readonly string[],
): readonly string[] {
  return client.isIdempotent ? values : [...new Set(values)];
}

/** The time limit for a program, which allows for a busy machine. */
const PROGRAM_MS = 180_000;

const ALL_CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];

/**
 * Runs a program that must succeed and returns its output. Each part of the input is followed by a
 * delay.
 */
async function output(
  harness: Harness,
  [command, ...args]: readonly string[],
  input: readonly string[] = [],
  pauseMs = 0,
): Promise<string> {
  const process = harness.startCommand(command, ...args);
  for (const part of input) {
    await process.write(part);
    if (pauseMs > 0) await sleep(pauseMs);
  }
  await process.endInput();
  const code = await process.status(PROGRAM_MS);
  if (code !== 0) throw new Error(`${command} ended with ${code}: ${process.text("stderr")}`);
  return process.text("stdout").trim();
}

/** Returns a client that uses kcat. `kcat` is the path of the program. */
export function kcatClient(
  harness: Harness,
  { servers, login }: Connection,
  kcat: string,
): KafkaClient {
  const secure = login === null ? [] : [
    "security.protocol=SASL_SSL",
    `ssl.ca.location=${login.ca}`,
    "sasl.mechanisms=PLAIN",
    `sasl.username=${login.user}`,
    `sasl.password=${login.password}`,
  ].flatMap((setting) => ["-X", setting]);
  const run = (args: readonly string[], input?: readonly string[], pauseMs?: number) =>
    output(harness, [kcat, ...kcatFlags(servers), ...secure, ...args], input, pauseMs);
  return {
    codecs: ALL_CODECS,
    isIdempotent: true,
    async produce({ topic, codec, first, count, pauseMs }) {
      const hundreds = Array.from({ length: count / 100 }, (_, hundred) => {
        const numbers = Array.from({ length: 100 }, (_, at) => first + 100 * hundred + at);
        return numbers.map((number) => `${number % KEYS}:line ${number}\n`).join("");
      });
      const flags = ["-K:", "-z", codec, "-X", "enable.idempotence=true"];
      await run(["-P", "-t", topic, ...flags], hundreds, pauseMs);
      return "failed 0";
    },
    async since(topic, timeMs) {
      const lines = await run(["-C", "-t", topic, "-o", `s@${timeMs}`, "-e", "-q"]);
      return lines.split("\n").filter((line) => line !== "").sort();
    },
    administer: null,
    removeGroup: null,
  };
}

/** Returns a client that uses Python. `program` is the name of a script in this folder. */
export async function pythonClient(
  harness: Harness,
  connection: Connection,
  python: string,
  program: "python_client.py" | "confluent_client.py",
): Promise<KafkaClient> {
  const path = join(import.meta.dirname!, program);
  const run = (act: string, ...args: (string | number)[]) =>
    output(harness, [python, path, act, JSON.stringify(connection), ...args.map(String)]);
  const isConfluent = program === "confluent_client.py";
  return {
    // kafka-python needs an additional package for most codecs.
    codecs: isConfluent ? ALL_CODECS : JSON.parse(await run("codecs")),
    isIdempotent: isConfluent,
    produce: ({ topic, codec, first, count, pauseMs }) =>
      run("produce", topic, codec, first, count, pauseMs),
    since: async (topic, timeMs) => JSON.parse(await run("since", topic, timeMs)),
    administer: (topic) => run("administer", topic),
    removeGroup: isConfluent ? null : (group) => run("remove_group", group),
  };
}
