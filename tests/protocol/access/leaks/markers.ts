/** Every kind of input and state gets a marker of its own, so that a response shows what it reveals. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { PermanentError } from "../../../../lib/client/mod.ts";
import { sqsGroupOf } from "../../../../lib/protocol/mod.ts";
import { urlOf } from "../../../gateways/sqs/requests.ts";
import type { SecuredCluster } from "../secured_cluster.ts";
import { asRoot, createQueues } from "../table/sqs.ts";

/** The permissions whose holders may read each kind, as docs/security.md promises. */
const BY_READERS = [
  [["consume *"], [
    "message value",
    "message key",
    "message header",
    "job data",
    "job key",
    "job header",
    "job id",
    "restart state",
    "child data",
    "child id",
    "sent message",
    "log line",
    "sqs body",
  ]],
  [["inspect *", "consume *"], [
    "step name",
    "step value",
    "large value",
    "cursor",
    "signal value",
    "pending signal",
    "progress",
    "error",
    "result",
    "child result",
  ]],
  [["produce *"], ["schedule data"]],
  [["consume kv:*"], ["store key", "store value"]],
  // The reader of a job may lack the permission for the topic to which the message will be sent.
  [[], ["clean-up message"]],
] as const;

export const READERS = new Map(
  BY_READERS.flatMap(([readers, kinds]) => kinds.map((kind) => [kind, readers] as const)),
);

export type Kind = typeof BY_READERS[number][1][number];

export function markerOf(kind: Kind): string {
  return `marker-${kind.replaceAll(" ", "-")}-end`;
}

/** Returns the kinds whose markers occur in a value, as text, as bytes, in base64 or in hex. */
export function kindsIn(value: unknown): Kind[] {
  const text = textOf(value);
  return [...READERS.keys()].filter((kind) => FORMS.get(kind).some((form) => text.includes(form)));
}

const FORMS = new Map([...READERS.keys()].map((kind) => {
  const marker = markerOf(kind);
  // The digits of base64 depend on the marker's position within a group of three bytes.
  const inBase64 = [0, 1, 2].map((skipped) => btoa(marker.slice(skipped)).slice(0, -4));
  return [kind, [marker, utf8(marker).toHex(), ...inBase64]];
}));

function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return new TextDecoder().decode(value);
  if (typeof value !== "object" || value === null) return String(value);
  return (value instanceof Map ? [...value] : Object.entries(value)).flat().map(textOf).join("\n");
}

/** A job at which the requests are aimed. Its queue has one partition. */
export interface Target {
  readonly queue: string;
  /** The work group, if it is not named like its topic. */
  readonly group?: string;
  readonly offset: number;
  readonly id: string;
  /** The references with which the job's large values are read. */
  readonly largeValues?: readonly { name: string; id: string; bytes: number }[];
}

const QUEUE_OPTIONS = { version: 1, partitions: 1, retries: 1, backoffMs: 3_600_000 };

/** A timeline omits a value of this size, so only a download can reveal it. */
const LARGE_VALUE_BYTES = 1_100_000;

/** The state in which each handler leaves its job. */
const OUTCOMES = {
  waiting: "suspended",
  restarted: "suspended",
  parent: "suspended",
  running: "running",
  retried: "delayed",
  dead: "dead",
  done: "done",
};

async function handle(job, children, mail) {
  const { outcome } = job.data;
  job.log(markerOf("log line"));
  await job.step(markerOf("step name"), (step) => {
    step.send(mail, markerOf("sent message"));
    if (outcome === "waiting") step.sendAtEnd(mail, markerOf("clean-up message"));
    return markerOf("step value");
  });
  job.progress(markerOf("progress"));
  if (outcome === "done") return markerOf("result");
  if (outcome === "retried") throw new Error(markerOf("error"));
  if (outcome === "dead") throw new PermanentError(markerOf("error"));
  if (outcome === "running") {
    await job.step("long", async () => {
      await job.save("position", markerOf("cursor"));
      await new Promise(() => {});
    });
  }
  if (outcome === "restarted" && job.restarts === 0) {
    await job.restart({ outcome, secret: markerOf("restart state") });
  }
  if (outcome === "parent") {
    const child = (waits) =>
      children.child({ waits, secret: markerOf("child data") }, {
        id: `${markerOf("child id")}-${waits}`,
      });
    await job.children("children", [child(false), child(true)]);
  }
  if (outcome === "waiting") {
    await job.step("page", () => markerOf("large value").padEnd(LARGE_VALUE_BYTES, "x"));
  }
  await job.waitFor("first");
  await job.waitFor("second");
}

async function largeValuesOf({ root }: SecuredCluster, id: string) {
  const { body } = await root.http("GET /groups/plans/job/timeline", { id });
  return JSON.parse(body).steps.filter((step) => step.value_id)
    .map((step) => ({ name: step.name, id: step.value_id, bytes: step.omitted_bytes }));
}

/** Leaves a job in each state, and returns those jobs and their children. */
async function plantJobs(cluster: SecuredCluster): Promise<Target[]> {
  const { client } = cluster.root;
  const [plans, children, mail] = ["plans", "children", "outgoing"].map((name) =>
    client.workflow(name, QUEUE_OPTIONS)
  );
  await mail.add("creates the queue");
  const quiet = { concurrency: 10, onError() {} };
  children.process(async (job) => {
    if (job.data.waits) await job.waitFor("never");
    return markerOf("child result");
  }, quiet);
  plans.process((job) => handle(job, children, mail), quiet);
  const targets = [];
  for (const [outcome, state] of Object.entries(OUTCOMES)) {
    const id = `${markerOf("job id")}-${outcome}`;
    const headers = { note: markerOf("job header") };
    const data = { outcome, secret: markerOf("job data") };
    const job = await plans.add(data, { id, headers, key: `${markerOf("job key")}-${outcome}` });
    if (outcome === "waiting") {
      await job.signal("first", markerOf("signal value"));
      await job.signal("unexpected", markerOf("pending signal"));
    }
    await cluster.sleep(5_000);
    const status = await job.status();
    assertEquals(status.state, state, JSON.stringify(status));
    const largeValues = outcome === "waiting" ? await largeValuesOf(cluster, id) : undefined;
    targets.push({ queue: "plans", offset: targets.length, id, largeValues });
  }
  await plans.schedules.set("yearly", { cron: "0 0 1 1 *", data: markerOf("schedule data") });
  const child = (waits, offset) => ({
    queue: "children",
    offset,
    id: `${markerOf("child id")}-${waits}`,
  });
  return [...targets, ...[false, true].map(child), { queue: "outgoing", offset: 1, id: "none" }];
}

/** Leaves jobs that wait because of their key, since an explanation might name the obstacle. */
async function plantBlockedJobs(cluster: SecuredCluster): Promise<Target[]> {
  const settings = { ordered: { ordered: true }, fair: { perKey: { concurrency: 1 } } };
  const targets = [];
  for (const [name, options] of Object.entries(settings)) {
    const queue = cluster.root.client.queue(name, { partitions: 1, ...options });
    queue.process(() => new Promise(() => {}));
    for (const offset of [0, 1]) {
      const id = `${markerOf("job id")}-${offset}`;
      await queue.add(markerOf("job data"), { id, key: markerOf("job key") });
      targets.push({ queue: name, offset, id });
    }
  }
  return targets;
}

/** Stores the markers as `root`. The names are those that the table of permissions uses. */
export async function plantMarkers(cluster: SecuredCluster): Promise<Target[]> {
  const { root } = cluster;
  const producer = root.client.producer({ lingerMs: 0 });
  await producer.send("orders", {
    value: utf8(markerOf("message value")),
    key: utf8(markerOf("message key")),
    headers: [{ key: "note", value: utf8(markerOf("message header")) }],
  });
  await producer.stop();
  for (const key of ["app/mode", `app/${markerOf("store key")}`]) {
    const { status, body } = await root.http(`PUT /kv/${key}`, { value: markerOf("store value") });
    assertEquals(status, 200, body);
  }
  await cluster.once("queues", () => createQueues(root));
  await asRoot(root, "SendMessage", {
    QueueUrl: urlOf("inbox"),
    MessageBody: markerOf("sqs body"),
  });
  const inbox = { queue: "inbox", group: sqsGroupOf("inbox"), offset: 0, id: "none" };
  return [inbox, ...await plantBlockedJobs(cluster), ...await plantJobs(cluster)];
}
