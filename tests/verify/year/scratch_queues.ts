/**
 * This module uses a new queue in each period and deletes it in the next, so that a table grows if it
 * keeps anything about deleted queues. Topics with a work group and a schedule alternate with SQS queues.
 */

import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { urlOf } from "../../gateways/sqs/requests.ts";
import { retried, type Workload } from "./site.ts";
import { callSqs } from "./sqs.ts";

const LIMITS = { leaseMs: 5_000, concurrency: 5, rate: { limit: 100, periodMs: 1_000 } };

export class ScratchQueues implements Workload {
  start(): Promise<void> {
    return Promise.resolve();
  }

  async work(period: number, application: ClientProcess, visitor: ClientProcess): Promise<void> {
    const [previous, name] = [`scratch-${period - 1}`, `scratch-${period}`];
    const { client } = visitor;
    if (period % 2 === 1) {
      if (period > 1) await callSqs(visitor, "DeleteQueue", { QueueUrl: urlOf(previous) });
      await useTopic(name, application, visitor);
    } else {
      await retried(visitor, () => client.jobs(previous).delete());
      await retried(visitor, () => client.deleteTopic(previous, { acceptLoss: true }));
      await useSqsQueue(name, visitor);
    }
  }

  missing(): string[] {
    return [];
  }
}

async function useTopic(name: string, application: ClientProcess, visitor: ClientProcess) {
  const { client } = visitor;
  await retried(visitor, () => client.createTopic(name, { untilDone: true, ifNotExists: true }));
  await retried(visitor, () => client.schedules(name).set("nightly", { cron: "@daily" }));
  await retried(visitor, () => client.jobs(name).configure({ topics: [name], ...LIMITS }));
  await retried(application, () => application.client.enqueue(name, "a job", { id: name }));
  const { promise: delivery, resolve } = Promise.withResolvers();
  const worker = client.process(name, { group: name }, resolve);
  await delivery;
  await worker.stop();
}

async function useSqsQueue(QueueName: string, visitor: ClientProcess) {
  const QueueUrl = urlOf(QueueName);
  await callSqs(visitor, "CreateQueue", { QueueName });
  await callSqs(visitor, "SendMessage", { QueueUrl, MessageBody: "a message" });
  await callSqs(visitor, "ReceiveMessage", { QueueUrl });
}
