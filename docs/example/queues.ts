// The web server and the worker share these queues, with their types and their settings.

import process from "node:process";
import * as openTelemetry from "@opentelemetry/api";
import { Client } from "trilog";
import { z } from "zod";
import "./tracing.ts";

const { TRILOG_BOOTSTRAP = "127.0.0.1:9001" } = process.env;

/** The client connects when it is first used, so the unit tests need no server. */
export const client = Client.unconnected({
  bootstrap: TRILOG_BOOTSTRAP.split(","),
  openTelemetry,
});

/** The id of an upload, which is also the name of its file and the id of its jobs. */
export const uploadId = z.uuid();

const settings = {
  // With a short lease, the jobs of a killed worker soon run again.
  leaseMs: 5_000,
  longestBackoffMs: 60_000,
};

/** Counts the words of an upload. */
export const counts = client.queue("counts", {
  input: z.object({ upload: uploadId }),
  output: z.object({
    words: z.number(),
    commonest: z.array(z.object({ word: z.string(), count: z.number() })),
  }),
  ...settings,
});

/** Deletes an upload. */
export const removals = client.queue("removals", {
  input: z.object({ upload: uploadId }),
  ...settings,
});

/** Reports the number of uploads. Its worker is reporter.py. */
export const reports = client.queue<{ to: string }>("reports", settings);

/** Sends an e-mail. Its jobs come from Python, so only the validator can check them. */
export const mail = client.queue("mail", {
  input: z.object({ to: z.email(), subject: z.string() }),
  ...settings,
});
