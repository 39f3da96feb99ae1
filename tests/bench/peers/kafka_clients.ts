/** Kafka's clients as the load, the same for Kafka and for trilog. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { type Harness, nowMs, type Running } from "../../e2e/harness.ts";
import { findProgram, findPython, outputOf } from "../../programs.ts";
import type { Figures, KafkaSide } from "./peer.ts";

export const KAFKA_VERSION = "4.4.0";
const LIBRARIES = join(import.meta.dirname!, "../../../dist/peers/kafka");
const TOOLS = join(import.meta.dirname!, "../../clients/kafka/java/Tools.java");
const PATIENCE_MS = 180_000;

/** So many messages of so many bytes into a topic with so many partitions. */
export interface KafkaLoad {
  readonly partitions: number;
  readonly size: number;
  readonly messages: number;
}

/** Words for `java` that name Kafka's libraries. Fetches them once. */
export async function classPath(): Promise<string[]> {
  if (!existsSync(join(LIBRARIES, `kafka-tools-${KAFKA_VERSION}.jar`))) {
    const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${LIBRARIES}`];
    await outputOf(["mvn", "-q", "-B", "-f", join(import.meta.dirname!, "kafka/pom.xml"), ...goal]);
  }
  return ["-cp", `${LIBRARIES}/*`];
}

export function hasJava(): boolean {
  return findProgram("javac") !== null && findProgram("mvn") !== null;
}

export function hasKcat(): boolean {
  return findProgram("kcat", ["kcat"], ["-V"]) !== null;
}

const made = new WeakMap<Harness, KafkaClients>();

export class KafkaClients {
  private readonly directory: string;
  /** One machine runs all of Kafka's tools, so that it is warm. */
  private tools: Promise<Running> | null = null;

  private constructor(private readonly harness: Harness) {
    this.directory = harness.temporaryDirectory();
  }

  /** The same ones for all systems of a harness. */
  static of(harness: Harness): KafkaClients {
    if (!made.has(harness)) made.set(harness, new KafkaClients(harness));
    return made.get(harness)!;
  }

  /** librdkafka, in kcat; the start of that process counts. */
  async librdkafka(kafka: KafkaSide, { partitions, size, messages }: KafkaLoad): Promise<Figures> {
    const topic = await kafka.topic(partitions);
    const words = ["-P", "-b", kafka.bootstrap, "-t", topic, "-l", this.lines(size, messages)];
    const settings = ["-X", "acks=all", "-X", "queue.buffering.max.messages=200000"];
    const startMs = nowMs();
    await outputOf(["kcat", ...words, ...settings]);
    return { perSecond: messages / (nowMs() - startMs) * 1_000 };
  }

  /** kafka-producer-perf-test, with the producer's defaults. */
  async producer(kafka: KafkaSide, { partitions, size, messages }: KafkaLoad): Promise<Figures> {
    const printed = await this.tool(
      ...["ProducerPerformance", "--bootstrap-server", kafka.bootstrap],
      ...["--topic", await kafka.topic(partitions), "--num-records", String(messages)],
      ...["--throughput", "-1", "--payload-file", this.lines(size, 1_000)],
    );
    const last = new RegExp(`^${messages} records sent, ([\\d.]+) .* 99th`, "m");
    return { perSecond: Number(found(last, printed)[1]) };
  }

  /** kafka-consumer-perf-test, without the time that it takes to join its group. */
  async consumer(kafka: KafkaSide, { partitions, messages }: KafkaLoad): Promise<Figures> {
    const printed = await this.tool(
      ...["ConsumerPerformance", "--bootstrap-server", kafka.bootstrap, "--hide-header"],
      ...["--topic", await kafka.topic(partitions), "--num-records", String(messages)],
    );
    const cells = found(/^\d{4}-.*, .*$/m, printed)[0].split(", ");
    if (Number(cells[4]) < messages) throw new Error(`Cannot consume all messages: ${printed}`);
    return { perSecond: Number(cells.at(-1)) };
  }

  /** What a class of org.apache.kafka.tools prints. */
  async tool(...words: string[]): Promise<string> {
    const tools =
      await (this.tools ??= classPath().then((path) =>
        this.harness.startCommand("java", "-Xmx512m", "-Duser.language=en", ...path, TOOLS)
      ));
    const from = tools.lines("stdout").length;
    await tools.write(`${words.join("\t")}\n`);
    const wait = { from, patienceMs: PATIENCE_MS };
    const { text, place } = await tools.line("stdout", /^status /, wait);
    const printed = tools.lines("stdout").slice(from, place).join("\n");
    if (text !== "status 0") throw new Error(`Cannot run ${words.join(" ")}: ${printed}`);
    return printed;
  }

  /** A file of so many lines of letters and digits. */
  private lines(size: number, count: number): string {
    const path = join(this.directory, `${size}-${count}`);
    if (existsSync(path)) return path;
    const line = () => crypto.getRandomValues(new Uint8Array(size)).toHex().slice(0, size) + "\n";
    const thousand = Array.from({ length: 1_000 }, line).join("");
    Deno.writeTextFileSync(path, thousand.repeat(count / 1_000));
    return path;
  }
}

function found(pattern: RegExp, printed: string): RegExpExecArray {
  const match = pattern.exec(printed);
  if (match === null) throw new Error(`Cannot find the figures in: ${printed}`);
  return match;
}

/** Brokers that can be killed and started again. */
export interface Mortal extends KafkaSide {
  /** Process ids by port. */
  processes(): Readonly<Record<string, number>>;
  restart(port: number): Promise<void>;
}

/** For each kill of the leader, how long librdkafka gets no confirmation; none without Python's. */
export async function gapsOfKills(harness: Harness, brokers: Mortal, kills: number) {
  const python = findPython("confluent_kafka");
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
