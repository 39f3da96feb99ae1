/** This module lists the permission rows for the actions of SQS. They act on the queue `inbox`. */

import { assertEquals } from "@std/assert";
import { clientToken, clusterKeys } from "../../../../lib/consensus/net/handshake/keys.ts";
import { secretKeyOf } from "../../../../lib/protocol/access/secret_keys.ts";
import type { ActionName, Input, Output } from "../../../../lib/gateways/sqs/action.ts";
import { jsonRequest, signed, urlOf } from "../../../gateways/sqs/requests.ts";
import type { GrantText, UserSession } from "../secured_cluster.ts";
import { type Given, type Needs, requestOf, type Row, rowFor, type RowOptions } from "./row.ts";

/** The key that `SecuredCluster` gives its HTTP API. */
const PEER_KEY = clusterKeys(clientToken("")).peer;

export function send({ cluster, name }: UserSession, action: ActionName, input: object) {
  const request = jsonRequest(action, input);
  if (name === "") return cluster.api.handle(request);
  const secret = secretKeyOf(PEER_KEY, name, cluster.broker.access.find(name)!);
  return cluster.api.handle(signed(request, name, secret, cluster.program.clock.wallMs()));
}

export async function asRoot<Name extends ActionName>(
  { cluster }: UserSession,
  action: Name,
  input: Input<Name>,
): Promise<Output<Name>> {
  const { status, body } = await send(cluster.root, action, input as object);
  assertEquals(status, 200, body);
  return JSON.parse(body);
}

function arnOf(queue: string): string {
  return `arn:aws:sqs:eu-west-1:000000000000:${queue}`;
}

export function redriveTo(queue: string, maxReceiveCount = 9) {
  return {
    RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arnOf(queue), maxReceiveCount }),
  };
}

/** Creates two queues, each with its dead-letter queue. */
export async function createQueues(user: UserSession): Promise<void> {
  for (const [source, deadLetters] of [["inbox-source", "inbox"], ["outbox", "failed"]]) {
    await asRoot(user, "CreateQueue", { QueueName: deadLetters });
    await asRoot(user, "CreateQueue", { QueueName: source, Attributes: redriveTo(deadLetters) });
  }
}

/** Returns the row for an action. Any response but a 200 or a 403 fails the test. */
function row<Name extends ActionName>(
  needs: Needs,
  action: Name,
  given: Given<Input<Name>>,
  options: RowOptions<string> = {},
): Row {
  return {
    ...rowFor(action, needs, options),
    async run(user) {
      await user.cluster.once("queues", () => createQueues(user));
      const { status, body } = await send(user, action, await requestOf(given, user) as object);
      if (status !== 403) assertEquals(status, 200, `${action}: ${body}`);
      return { isDenied: status === 403 || options.shows?.(body) === false, response: body };
    },
  };
}

const QueueUrl = urlOf("inbox");
const [ADMIN, CONSUME, PRODUCE] = ["admin inbox", "consume inbox", "produce inbox"] as const;
const EITHER = { alternative: "produce" } as const;

async function received(user: UserSession) {
  await asRoot(user, "SendMessage", { QueueUrl, MessageBody: "m" });
  const { Messages } = await asRoot(user, "ReceiveMessage", { QueueUrl, WaitTimeSeconds: 5 });
  return { ReceiptHandle: Messages![0].ReceiptHandle, VisibilityTimeout: 600 };
}

const oneMessage = async (user: UserSession) => ({ QueueUrl, ...await received(user) });
const batch = async (user: UserSession) => ({
  QueueUrl,
  Entries: [{ Id: "a", ...await received(user) }],
});

function permission({ cluster }: UserSession) {
  const Label = cluster.newName();
  return { QueueUrl, Label, AWSAccountIds: ["111111111111"], Actions: ["SendMessage"] };
}

/** The times after which an earlier move task has ended, at full speed and at one a second. */
const [MOVE_MS, SLOW_MOVE_MS] = [2_000, 8_000];

/** A move needs two grants. This gives the user the one that the row does not test. */
function moveOf(source: string, otherGrant: GrantText) {
  return async (user: UserSession) => {
    if (user.name !== "") await user.cluster.setGrant(user, otherGrant, true);
    await user.cluster.sleep(MOVE_MS);
    return { SourceArn: arnOf(source) };
  };
}

export const sqsRows: readonly Row[] = [
  row(PRODUCE, "SendMessage", { QueueUrl, MessageBody: "m" }),
  row(PRODUCE, "SendMessageBatch", { QueueUrl, Entries: [{ Id: "a", MessageBody: "m" }] }),
  row(CONSUME, "ReceiveMessage", { QueueUrl }),
  row(CONSUME, "DeleteMessage", oneMessage),
  row(CONSUME, "DeleteMessageBatch", batch),
  row(CONSUME, "ChangeMessageVisibility", oneMessage),
  row(CONSUME, "ChangeMessageVisibilityBatch", batch),
  row(CONSUME, "GetQueueUrl", { QueueName: "inbox" }, EITHER),
  row(CONSUME, "GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] }, EITHER),
  row(CONSUME, "ListQueueTags", { QueueUrl }, EITHER),
  row(CONSUME, "ListDeadLetterSourceQueues", { QueueUrl }, EITHER),
  row(CONSUME, "ListQueues", {}, { ...EITHER, shows: (body) => body.includes('/inbox"') }),
  row(ADMIN, "CreateQueue", { QueueName: "inbox" }),
  row("admin spare", "DeleteQueue", (user) => asRoot(user, "CreateQueue", { QueueName: "spare" })),
  row(ADMIN, "SetQueueAttributes", { QueueUrl, Attributes: { VisibilityTimeout: "40" } }, {
    note: "also `produce` for a dead-letter queue",
  }),
  row(ADMIN, "TagQueue", { QueueUrl, Tags: { a: "b" } }),
  row(ADMIN, "UntagQueue", { QueueUrl, TagKeys: ["a"] }),
  row(ADMIN, "AddPermission", permission),
  row(ADMIN, "RemovePermission", async (user) => {
    const added = permission(user);
    await asRoot(user, "AddPermission", added);
    return added;
  }),
  row(ADMIN, "PurgeQueue", { QueueUrl }),
  row(CONSUME, "ListMessageMoveTasks", { SourceArn: arnOf("inbox") }, EITHER),
  row(CONSUME, "StartMessageMoveTask", moveOf("inbox", "produce inbox-source"), {
    note: "the source",
  }),
  row("produce outbox", "StartMessageMoveTask", moveOf("failed", "consume failed"), {
    note: "the destination, or else every queue whose dead letters the source takes",
  }),
  row(CONSUME, "CancelMessageMoveTask", async (user) => {
    await user.cluster.sleep(SLOW_MOVE_MS);
    const Entries = [..."abc"].map((Id) => ({ Id, MessageBody: "m" }));
    await asRoot(user, "SendMessageBatch", { QueueUrl, Entries });
    const queues = { SourceArn: arnOf("inbox"), DestinationArn: arnOf("inbox-source") };
    return asRoot(user, "StartMessageMoveTask", { ...queues, MaxNumberOfMessagesPerSecond: 1 });
  }),
];
