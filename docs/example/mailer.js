// This worker sends e-mails through the provider at MAIL_URL, or prints them if there is none.

import process from "node:process";
import { Client, PermanentError } from "trilog";

const { TRILOG_BOOTSTRAP = "127.0.0.1:9001", MAIL_URL } = process.env;

async function send(job) {
  const mail = job.json();
  if (MAIL_URL === undefined) return console.log(`To ${mail.to}: ${mail.subject}`);
  const response = await fetch(MAIL_URL, {
    method: "POST",
    // A job can run twice. The provider recognises the second request by this key.
    headers: { "content-type": "application/json", "idempotency-key": job.id ?? job.address },
    body: JSON.stringify(mail),
    signal: job.signal,
  });
  const reason = `The provider answered ${response.status}: ${await response.text()}`;
  if (response.status === 422) throw new PermanentError(reason);
  if (!response.ok) throw new Error(reason);
}

const client = await Client.connect({ bootstrap: TRILOG_BOOTSTRAP.split(",") });
const worker = client.process("mail", { group: "senders", concurrency: 10 }, send);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => worker.stop());
await worker.finished;
client.close();
