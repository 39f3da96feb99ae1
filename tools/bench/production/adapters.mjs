// This module gives all clients of application.mjs one shape. The export with a client's name
// connects, and returns a function that opens a queue with a worker. That function returns another,
// which adds a text as a job and resolves when the job is durable.

import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { promisify } from "node:util";

const CONCURRENCY = 10;
const POLL_SECONDS = 20;

// Unlike `import`, `require` searches NODE_PATH.
const require = createRequire(import.meta.url);

/** Connects to trilog, and returns a function that opens a queue by its name. */
export async function connectToTrilog(target) {
  const { library, addresses, tlsCa, token, user, password, omitsHistory } = target;
  const { Client } = await import(library);
  const login = token === undefined ? { user, password } : { token };
  const client = await Client.connect({ bootstrap: addresses, tlsCa, ...login });
  return (name) =>
    omitsHistory ? client.queue(name, { history: false }) : client.workflow(name, { version: 1 });
}

export function redisConnection({ addresses, tlsCa, user, password }) {
  const [host, port] = addresses[0].split(":");
  return { host, port: Number(port), username: user, password, tls: { ca: tlsCa } };
}

export async function trilog(target) {
  const open = await connectToTrilog(target);
  return async (name, handle) => {
    const queue = open(name);
    await queue.process(({ data }) => handle(data), { concurrency: CONCURRENCY }).ready;
    return (text) => queue.add(text);
  };
}

export function bullmq(target) {
  const { Queue, Worker } = require("bullmq");
  const connection = redisConnection(target);
  return async (name, handle) => {
    const queue = new Queue(name, { connection });
    const options = { connection, concurrency: CONCURRENCY };
    await new Worker(name, ({ data }) => handle(data), options).waitUntilReady();
    return (text) => queue.add("job", text);
  };
}

export async function rabbitmq({ addresses, tlsCa, user, password }) {
  const url = `amqps://${user}:${password}@${addresses[0]}`;
  const connect = () => require("amqplib").connect(url, { ca: [tlsCa], noDelay: true });
  const [publishing, consuming] = await Promise.all([connect(), connect()]);
  return async (name, handle) => {
    const worker = await consuming.createChannel();
    await worker.assertQueue(name, { arguments: { "x-queue-type": "quorum" } });
    await worker.prefetch(CONCURRENCY);
    await worker.consume(name, (message) => {
      handle(message.content.toString());
      worker.ack(message);
    });
    const publisher = await publishing.createConfirmChannel();
    const send = promisify(publisher.sendToQueue.bind(publisher));
    return (text) => send(name, Buffer.from(text), { persistent: true });
  };
}

/** `fetch` learns of the certificate authority from NODE_EXTRA_CA_CERTS. */
async function request({ addresses, tlsCa }, path, body, options = {}) {
  const url = `${tlsCa ? "https" : "http"}://${addresses[0]}${path}`;
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body), ...options });
  if (!response.ok) throw new Error(`Cannot call ${url}: ${await response.text()}`);
  return await response.json();
}

async function forever(step) {
  for (let sequence = 1;; sequence += 1) await step(sequence);
}

export function http(target) {
  return async (name, handle) => {
    await request(target, "/topics", { name, until_done: true });
    await request(target, `/groups/${name}`, { topics: [name] }, { method: "PUT" });
    const [work, worker] = [`/topics/${name}/groups/${name}`, crypto.randomUUID()];
    void forever(async (sequence) => {
      const take = `${work}/take?worker=${worker.replaceAll("-", "")}&sequence=${sequence}`;
      const { jobs } = await request(target, take, { wait_seconds: POLL_SECONDS, held: [] });
      for (const { job, message } of jobs) {
        handle(message);
        await request(target, `${work}/done`, { job });
      }
    });
    return (text) => request(target, `/topics/${name}/messages`, { text });
  };
}

export function sqs(target) {
  const call = (action, input) =>
    request(target, "/", input, {
      headers: {
        "content-type": "application/x-amz-json-1.0",
        "x-amz-target": `AmazonSQS.${action}`,
      },
    });
  return async (QueueName, handle) => {
    const { QueueUrl } = await call("CreateQueue", { QueueName });
    void forever(async () => {
      const received = await call("ReceiveMessage", { QueueUrl, WaitTimeSeconds: POLL_SECONDS });
      for (const { Body, ReceiptHandle } of received.Messages ?? []) {
        handle(Body);
        await call("DeleteMessage", { QueueUrl, ReceiptHandle });
      }
    });
    return (MessageBody) => call("SendMessage", { QueueUrl, MessageBody });
  };
}
