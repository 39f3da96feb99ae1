/** PURE. This module declares what a late copy of each SQS action does. */

import {
  administrative,
  type Effect,
  fencedBy,
  READ,
  unprotected,
} from "../../base/requests/effects.ts";
import type { ActionName } from "./shapes.ts";

const CHANGE = administrative(unprotected("SQS has no request ids, so a copy repeats the change"));
const SEND = unprotected("a copy is stored again, unless a FIFO queue knows its deduplication id");
const BY_RECEIPT = fencedBy("the receipt handle");

export const ACTION_EFFECTS: Readonly<Record<ActionName, Effect>> = {
  AddPermission: CHANGE,
  CancelMessageMoveTask: administrative(fencedBy("the id of the task")),
  ChangeMessageVisibility: BY_RECEIPT,
  ChangeMessageVisibilityBatch: BY_RECEIPT,
  CreateQueue: CHANGE,
  DeleteMessage: BY_RECEIPT,
  DeleteMessageBatch: BY_RECEIPT,
  DeleteQueue: CHANGE,
  GetQueueAttributes: READ,
  GetQueueUrl: READ,
  ListDeadLetterSourceQueues: READ,
  ListMessageMoveTasks: READ,
  ListQueueTags: READ,
  ListQueues: READ,
  PurgeQueue: CHANGE,
  ReceiveMessage: unprotected("a copy can hide messages for their visibility timeout"),
  RemovePermission: CHANGE,
  SendMessage: SEND,
  SendMessageBatch: SEND,
  SetQueueAttributes: CHANGE,
  StartMessageMoveTask: CHANGE,
  TagQueue: CHANGE,
  UntagQueue: CHANGE,
};
