/** Kafka clients as tests use them; the programs behind them are foreign. */

import { join } from "@std/path";
import { type Harness, sleep } from "../../e2e/harness.ts";

/** Messages have as many keys in turn. */
export const KEYS = 100;

/** Messages `line N` under key `N % KEYS`, from `first` on. */
export interface Load {
  readonly topic: string;
  readonly codec: string;
  readonly first: number;
  readonly count: number;
  /** Pause after every hundred messages, in milliseconds. */
  readonly pauseMs: number;
}

/** How a client reaches a cluster. */
export interface Connection {
  /** Addresses of brokers, with commas between them. */
  readonly servers: string;
  /** A login with a password over TLS; `ca`: file of the authority. Null: neither. */
  readonly login: { readonly ca: string; readonly user: string; readonly password: string } | null;
}

export interface KafkaClient {
  /** Ways of compressing that it has here. */
  readonly codecs: readonly string[];
  /** Whether what it sends again is never stored twice. */
  readonly isIdempotent: boolean;
  /** `failed N`, with the first reason. */
  produce(load: Load): Promise<string>;
  /** Values of a topic's messages from a time on, sorted. */
  since(topic: string, timeMs: number): Promise<readonly string[]>;
  /** Makes, changes and deletes a topic, and says what it saw; null: this client cannot. */
  readonly administer: ((topic: string) => Promise<string>) | null;
  /** Describes and deletes a consumer group; null: this client cannot. */
  readonly removeGroup: ((group: string) => Promise<string>) | null;
}

/** What a client has written, without what it may have sent twice when a leader changed. */
export function withoutRepeats(client: KafkaClient, values: readonly string[]): readonly string[] {
  return client.isIdempotent ? values : [...new Set(values)];
}

/** Longest time for a program, on a busy machine. */
const PROGRAM_MS = 180_000;

const ALL_CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];

/** Runs a program that must succeed; gives what it printed. The input has a pause after each part. */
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

/** `kcat`: its path. */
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
    output(harness, [kcat, "-b", servers, ...secure, ...args], input, pauseMs);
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

/** `program`: a file beside this one. */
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
    // kafka-python needs a package more for most of them.
    codecs: isConfluent ? ALL_CODECS : JSON.parse(await run("codecs")),
    isIdempotent: isConfluent,
    produce: ({ topic, codec, first, count, pauseMs }) =>
      run("produce", topic, codec, first, count, pauseMs),
    since: async (topic, timeMs) => JSON.parse(await run("since", topic, timeMs)),
    administer: (topic) => run("administer", topic),
    removeGroup: isConfluent ? null : (group) => run("remove_group", group),
  };
}
