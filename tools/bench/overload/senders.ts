/** This module sends numbered jobs through each kind of client. */

import { spawn } from "node:child_process";
import { connect, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { join } from "@std/path";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { findPython } from "../../harness/programs.ts";
import { createQueue } from "../sqs_load.ts";
import type { Cluster } from "./cluster.ts";

/** A job is `unsent` if its client had no room or no connection for it. */
export type Outcome = "stored" | "refused" | "unsent" | "unknown";
export type Send = (number: number) => Promise<Outcome>;

export interface Sender {
  readonly title: string;
  /** The number of callers with which the capacity is measured. Each waits for its answer. */
  readonly callers: number;
  /** The number of calls in an ordinary burst. */
  readonly burst: number;
  open(cluster: Cluster, topic: string): Promise<Send>;
}

/** HTTP callers give up after this time, and never retry. */
export const PATIENCE_MS = 8_000;
/** The connections of the burst are closed before the surge begins. */
const HTTP_IDLE_MS = 10_000;
const HTTP_CONNECTIONS = 2_000;
/** A single client would put nearly everything into a few large batches. */
const CLIENTS = 10;
const BODY_BYTES = 1_000;

export const SENDERS: Readonly<Record<string, Sender>> = {
  plain: librarySender("TypeScript", () => ({})),
  ids: librarySender("with ids", (number) => ({ id: `job-${number}` })),
  http: {
    title: "HTTP",
    callers: 50,
    burst: 1_000,
    async open(cluster, topic) {
      await (await cluster.connect()).queue(topic).add("");
      const post = httpPool(cluster, `/topics/${topic}/messages`, "content-type: application/json");
      return (number) => post({ text: bodyOf(number) });
    },
  },
  sqs: {
    title: "SQS",
    callers: 50,
    burst: 1_000,
    async open(cluster, topic) {
      const QueueUrl = await createQueue({ addresses: cluster.addresses, pids: [] }, topic);
      const post = httpPool(
        cluster,
        "/",
        "content-type: application/x-amz-json-1.0\r\nx-amz-target: AmazonSQS.SendMessage",
      );
      return (number) => post({ QueueUrl, MessageBody: bodyOf(number) });
    },
  },
  kafka: { title: "librdkafka", callers: 5_000, burst: 20_000, open: openKafka },
};

function bodyOf(number: number): string {
  return `#${number}#`.padEnd(BODY_BYTES, "x");
}

function librarySender(title: string, optionsOf: (number: number) => { id?: string }): Sender {
  const open: Sender["open"] = async (cluster, topic) => {
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
    const queues = clients.map((client) => client.queue<string>(topic));
    for (const queue of queues) await queue.add("");
    return (number) =>
      queues[number % CLIENTS].add(bodyOf(number), optionsOf(number))
        .then(() => "stored", (error) => error.outcomeUnknown === false ? "refused" : "unknown");
  };
  return { title, callers: 5_000, burst: 20_000, open };
}

/** Posts to the first server. It uses sockets, because `fetch` would cost more than the servers. */
function httpPool({ addresses: [address] }: Cluster, path: string, headers: string) {
  const { hostname, port } = parseAddress(address);
  const head = `POST ${path} HTTP/1.1\r\nhost: ${address}\r\n${headers}\r\ncontent-length: `;
  const idle: Socket[] = [];
  const pending = new Map<Socket, (outcome: Outcome) => void>();
  const open = () => {
    const socket = connect(port, hostname).setEncoding("latin1").on("error", () => {});
    socket.setTimeout(HTTP_IDLE_MS, () => socket.destroy());
    let response = "";
    return socket.on("close", () => pending.get(socket)?.("unknown")).on("data", (text) => {
      response += text;
      if (!response.trimEnd().endsWith("}")) return;
      pending.get(socket)?.(outcomeOf(response));
      response = "";
      idle.push(socket);
    });
  };
  return (fields: object) =>
    new Promise<Outcome>((resolve) => {
      if (pending.size >= HTTP_CONNECTIONS) return resolve("unsent");
      while (idle.at(-1)?.destroyed) idle.pop();
      const socket = idle.pop() ?? open();
      const timer = setTimeout(() => {
        if (socket.connecting) pending.get(socket)!("unsent");
        socket.destroy();
      }, PATIENCE_MS);
      pending.set(socket, (outcome) => {
        clearTimeout(timer);
        pending.delete(socket);
        resolve(outcome);
      });
      const body = JSON.stringify(fields);
      socket.write(`${head}${body.length}\r\n\r\n${body}`);
    });
}

/** SQS has one code for all temporary failures, so only its message promises that nothing is stored. */
function outcomeOf(response: string): Outcome {
  if (response.startsWith("HTTP/1.1 200")) return "stored";
  return /"code":"(overloaded|unavailable)"|has stored none/.test(response) ? "refused" : "unknown";
}

async function openKafka(cluster: Cluster, topic: string): Promise<Send> {
  await (await cluster.connect()).queue(topic).add("");
  const program = join(import.meta.dirname!, "kafka_sender.py");
  const words = [program, cluster.bootstrap, topic, CLIENTS, BODY_BYTES].map(String);
  const child = spawn(findPython("confluent_kafka")!, words, {
    stdio: ["pipe", "pipe", "inherit"],
  });
  cluster.harness.defer(() => void child.kill("SIGKILL"));
  const pending = new Map<number, (outcome: Outcome) => void>();
  createInterface(child.stdout).on("line", (line) => {
    const [number, outcome] = line.split(" ");
    pending.get(Number(number))!(outcome as Outcome);
    pending.delete(Number(number));
  });
  const unwritten: number[] = [];
  const write = () => child.stdin.write(`${unwritten.splice(0).join("\n")}\n`);
  return (number) => {
    if (unwritten.push(number) === 1) setImmediate(write);
    return new Promise((resolve) => pending.set(number, resolve));
  };
}
