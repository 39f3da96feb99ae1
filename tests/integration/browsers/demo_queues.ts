/** This module runs the job queues of an imaginary shop, which the screenshots show. */

import { Client, type Job, PermanentError } from "../../../lib/client/mod.ts";
import { type Harness, nowMs, sleep } from "../../../tools/harness/harness.ts";

const QUEUES = { senders: "mail", thumbnails: "images", reporters: "reports", webhooks: "hooks" };
const NAMES = ["ann", "bo", "cem", "dee", "eli", "fay", "gus"];

/** Returns an error with the stack of the shop's program, so that no local path is pictured. */
function withStack(error: Error): Error {
  error.stack = `${error.name}: ${error.message}\n` +
    "    at SmtpClient.send (file:///srv/shop/smtp.ts:88:13)\n" +
    "    at async sendMail (file:///srv/shop/jobs/mail.ts:21:3)";
  return error;
}

async function sendMail(job: Job): Promise<object> {
  const { to, order } = job.json() as { to: string; order: number };
  await sleep(90 + order * 37 % 120);
  if (order % 331 === 20) throw withStack(new Error("Connection to smtp.example.com timed out"));
  if (order % 331 === 60) throw withStack(new PermanentError(`550 No such mailbox: ${to}`));
  if (order % 9 === 0 && job.attempt === 1) throw withStack(new Error("451 Try again later"));
  return { accepted: [to], response: "250 OK", messageId: `receipt-${order}@example.com` };
}

/**
 * Starts the queues. `senders` is busy, keeps results and has dead jobs, `thumbnails` has no worker, `reporters`
 * has a schedule, and `webhooks` is healthy.
 */
export async function startDemoQueues(harness: Harness, bootstrap: string): Promise<void> {
  const client = await Client.connect({ bootstrap: bootstrap.split(",") });
  for (const [group, topic] of Object.entries(QUEUES)) {
    await client.createTopic(topic, { untilDone: true });
    await client.jobs(group).configure({ topics: [topic], retries: 2, backoffMs: 1_000 });
  }
  await client.jobs("senders").configure({ keepResultsMs: 3_600_000 });
  await client.schedules("reports").set("nightly", { cron: "0 3 * * *", zone: "Europe/Berlin" });
  await Promise.all(Array.from({ length: 240 }, (_, image) => client.enqueue("images", { image })));
  for (const name of NAMES) {
    await client.enqueue("mail", { to: `${name}@example.com`, order: 1 }, { delayMs: 86_400_000 });
  }
  const workers = [
    client.process("mail", { group: "senders", name: "mailer", concurrency: 4 }, sendMail),
    client.process("hooks", { group: "webhooks" }, () => sleep(300)),
  ];
  let isRunning = true;
  const feed = async () => {
    for (let order = 2; isRunning; order += 1) {
      const to = `${NAMES[order % NAMES.length]}@example.com`;
      const mail = { to, template: "receipt", order, attachments: [`invoice-${order}.pdf`] };
      await client.enqueue("mail", mail, { id: `receipt-${order}` });
      if (order % 5 === 0) await client.enqueue("hooks", { order });
      await sleep(110 + 70 * Math.sin(nowMs() / 12_000));
    }
  };
  feed().catch(() => {});
  harness.defer(async () => {
    isRunning = false;
    await Promise.allSettled(workers.map((worker) => worker.stop({ graceMs: 0 })));
    client.close();
  });
}
