// This worker counts the words of uploads, deletes old uploads, and sends e-mails.

import { rm } from "node:fs/promises";
import process from "node:process";
import { countWords, send } from "./handlers.ts";
import { client, counts, mail, removals } from "./queues.ts";

const workers = [
  counts.process(countWords, { concurrency: 4 }),
  removals.process((job) => rm(`uploads/${job.data.upload}`, { force: true })),
  mail.process(send, { concurrency: 10 }),
];
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.on(signal, () => workers.forEach((worker) => worker.stop()));
}
await Promise.all(workers.map((worker) => worker.ready));
console.log("waiting for jobs");
await Promise.all(workers.map((worker) => worker.finished));
client.close();
