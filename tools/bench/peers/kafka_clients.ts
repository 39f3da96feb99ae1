/** This module generates load with Kafka's clients, in the same way for Kafka and for trilog. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { quickMaven } from "../../harness/java_options.ts";
import { type Harness, nowMs, type RunningProcess } from "../../harness/harness.ts";
import { findProgram, findPython, outputOf } from "../../harness/programs.ts";
import type { Figures, KafkaEndpoint } from "./peer.ts";

export const KAFKA_VERSION = "4.4.0";
const LIBRARIES = join(import.meta.dirname!, "../../../dist/peers/kafka");
const TOOLS = join(import.meta.dirname!, "../../../tests/integration/kafka/java/Tools.java");
const TIMEOUT_MS = 180_000;
const KCAT_TIMEOUT_MS = 60_000;
/** The librdkafka of Debian 12 is too old to use leader hints (KIP-951), so this one is installed. */
const CONFLUENT_KAFKA = "confluent-kafka==2.17.0";
const VENV = join(LIBRARIES, "../python");

/** A load, defined by the partition count, the message size and the number of messages. */
export interface KafkaLoad {
  readonly partitions: number;
  readonly size: number;
  readonly messages: number;
}

/**
 * Returns the `java` arguments for the class path of Kafka's libraries, downloading them if needed.
 */
export async function classPath(): Promise<string[]> {
  // Test files run in parallel, and the lock keeps them from seeing a partly written library.
  Deno.mkdirSync(LIBRARIES, { recursive: true });
  using lock = Deno.openSync(join(LIBRARIES, "lock"), { create: true, write: true });
  await lock.lock(true);
  if (!existsSync(join(LIBRARIES, `kafka-tools-${KAFKA_VERSION}.jar`))) {
    const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${LIBRARIES}`];
    const project = join(import.meta.dirname!, "kafka/pom.xml");
    await outputOf(["mvn", "-q", "-B", "-f", project, ...goal], { env: quickMaven() });
  }
  return ["-cp", `${LIBRARIES}/*`];
}

export function hasJava(): boolean {
  return findProgram("javac") !== null && findProgram("mvn") !== null;
}

export function hasKcat(): boolean {
  return findProgram("kcat", ["kcat"], ["-V"]) !== null;
}

const instances = new WeakMap<Harness, KafkaClients>();

export class KafkaClients {
  private readonly directory: string;
  /** The JVM that runs all of Kafka's tools. It is reused so that it stays warmed up. */
  private tools: Promise<RunningProcess> | null = null;

  private constructor(private readonly harness: Harness) {
    this.directory = harness.temporaryDirectory();
  }

  /** Returns the instance that all systems of a harness share. */
  static of(harness: Harness): KafkaClients {
    if (!instances.has(harness)) instances.set(harness, new KafkaClients(harness));
    return instances.get(harness)!;
  }

  /**
   * Produces with librdkafka through kcat. The measured time includes the start of that process.
   */
  async librdkafka(
    kafka: KafkaEndpoint,
    { partitions, size, messages }: KafkaLoad,
  ): Promise<Figures> {
    const topic = await kafka.topic(partitions);
    const words = ["-P", "-b", kafka.bootstrap, "-t", topic, "-l", this.lines(size, messages)];
    const settings = ["-X", "acks=all", "-X", "queue.buffering.max.messages=200000"];
    const startMs = nowMs();
    await outputOf(["kcat", ...words, ...settings], { timeoutMs: KCAT_TIMEOUT_MS });
    return { perSecond: messages / (nowMs() - startMs) * 1_000 };
  }

  /** Runs kafka-producer-perf-test with the producer's default settings. */
  async producer(
    kafka: KafkaEndpoint,
    { partitions, size, messages }: KafkaLoad,
  ): Promise<Figures> {
    const printed = await this.tool(
      ...["ProducerPerformance", "--bootstrap-server", kafka.bootstrap],
      ...["--topic", await kafka.topic(partitions), "--num-records", String(messages)],
      ...["--throughput", "-1", "--payload-file", this.lines(size, 1_000)],
    );
    const last = new RegExp(`^${messages} records sent, ([\\d.]+) .* 99th`, "m");
    return { perSecond: Number(requireMatch(last, printed)[1]) };
  }

  /** Runs kafka-consumer-perf-test. The time to join the consumer group is not counted. */
  async consumer(kafka: KafkaEndpoint, { partitions, messages }: KafkaLoad): Promise<Figures> {
    const printed = await this.tool(
      ...["ConsumerPerformance", "--bootstrap-server", kafka.bootstrap, "--hide-header"],
      ...["--topic", await kafka.topic(partitions), "--num-records", String(messages)],
    );
    const cells = requireMatch(/^\d{4}-.*, .*$/m, printed)[0].split(", ");
    if (Number(cells[4]) < messages) throw new Error(`Cannot consume all messages: ${printed}`);
    return { perSecond: Number(cells.at(-1)) };
  }

  /** Runs a class of org.apache.kafka.tools and returns its output. */
  async tool(...words: string[]): Promise<string> {
    const tools =
      await (this.tools ??= classPath().then((path) =>
        this.harness.startCommand("java", "-Xmx512m", "-Duser.language=en", ...path, TOOLS)
      ));
    const from = tools.lines("stdout").length;
    await tools.write(`${words.join("\t")}\n`);
    const wait = { from, timeoutMs: TIMEOUT_MS };
    const { text, lineIndex } = await tools.line("stdout", /^status /, wait);
    const printed = tools.lines("stdout").slice(from, lineIndex).join("\n");
    if (text !== "status 0") throw new Error(`Cannot run ${words.join(" ")}: ${printed}`);
    return printed;
  }

  /** Returns the path of a file with `count` lines of letters and digits. */
  private lines(size: number, count: number): string {
    const path = join(this.directory, `${size}-${count}`);
    if (existsSync(path)) return path;
    const line = () => crypto.getRandomValues(new Uint8Array(size)).toHex().slice(0, size) + "\n";
    const thousand = Array.from({ length: 1_000 }, line).join("");
    Deno.writeTextFileSync(path, thousand.repeat(count / 1_000));
    return path;
  }
}

function requireMatch(pattern: RegExp, printed: string): RegExpExecArray {
  const match = pattern.exec(printed);
  if (match === null) throw new Error(`Cannot find the figures in: ${printed}`);
  return match;
}

/** Brokers that can be killed and restarted. */
export interface RestartableBrokers extends KafkaEndpoint {
  /** Returns the process ids by port. */
  processes(): Readonly<Record<string, number>>;
  restart(port: number): Promise<void>;
}

/** Returns a Python that has `CONFLUENT_KAFKA`, or null if Python's venv module is missing. */
export async function installLibrdkafka(): Promise<string | null> {
  const python = findPython("ensurepip");
  if (python === null) return null;
  if (!existsSync(join(VENV, "bin/pip"))) await outputOf([python, "-m", "venv", VENV]);
  await outputOf([join(VENV, "bin/pip"), "install", "--quiet", CONFLUENT_KAFKA]);
  return join(VENV, "bin/python");
}

/**
 * Kills the leader `kills` times, and returns for each kill how long librdkafka received no
 * acknowledgement. The result is empty if Python cannot install packages.
 */
export async function measureFailovers(
  harness: Harness,
  brokers: RestartableBrokers,
  kills: number,
) {
  const python = await installLibrdkafka();
  if (python === null) return [];
  const script = join(import.meta.dirname!, "kafka/failover.py");
  const killer = harness.startCommand(python, script, brokers.bootstrap, await brokers.topic(1));
  const gaps: number[] = [];
  for (let kill = 0; kill < kills; kill += 1) {
    await killer.write(`${JSON.stringify(brokers.processes())}\n`);
    const { port, gapMs } = JSON.parse((await killer.line("stdout", /^\{/, { from: kill })).text);
    gaps.push(gapMs);
    if (kill + 1 < kills) await brokers.restart(port);
  }
  return gaps;
}
