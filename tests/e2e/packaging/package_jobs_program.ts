/**
 * This program uses the calls for background jobs as a strict TypeScript project does.
 * `client_package_test.ts` checks it against the package's declarations, and runs it.
 */

import {
  Client,
  type Job,
  type JobCounts,
  type JobProcessor,
  PermanentError,
  type Schedule,
  type TopicDetails,
} from "trilog/client";

interface Mail {
  readonly to: string;
}

/** Processes one good job and one bad job, and returns a line about what happened. */
export async function runJobs(bootstrap: string): Promise<string> {
  const client = await Client.connect({ bootstrap: bootstrap.split(",") }, 30_000);
  await client.createTopic("mail", { untilDone: true, ifNotExists: true });
  const topic: TopicDetails = await client.alterTopic("mail", { partitions: 2 });
  const mail: Mail = { to: "ann" };
  await client.enqueue("mail", mail, { id: "welcome", priority: "high", delayMs: 1 });
  const { address } = await client.enqueue("mail", { to: "" });
  const nightly: Schedule = await client.schedules("mail").set("nightly", { cron: "0 3 29 2 *" });

  const sent: string[] = [];
  const send = ({ to }: Mail, signal: AbortSignal): void => {
    signal.throwIfAborted();
    if (to === "") throw new PermanentError("no recipient");
    sent.push(to);
  };
  const jobs = client.jobs("senders");
  await jobs.configure({ topics: ["mail"], timeoutMs: 60_000 });
  const options = { group: "senders", concurrency: 10 };
  const worker: JobProcessor = client.process(
    "mail",
    options,
    (job: Job) => send(job.json(), job.signal),
  );
  let counts: JobCounts = await jobs.counts();
  while (counts.completed + counts.dead < 2) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    counts = await jobs.counts();
  }
  await worker.stop({ graceMs: 30_000 });
  await worker.finished;

  const error: string | undefined = (await jobs.get(address))?.errors[0]?.message;
  const isDeleted: boolean = await client.deleteTopic(topic.name, { acceptLoss: true });
  const names = (await client.listTopics()).map(({ name }) => name);
  client.close();
  return [sent, error, nightly.name, isDeleted, names.includes("mail")].join(" | ");
}
