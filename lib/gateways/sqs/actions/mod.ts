/** This module lists the SQS actions by name. */

import type { Actions } from "../action.ts";
import * as attributes from "./attributes.ts";
import * as moves from "./moves.ts";
import * as permissions from "./permissions.ts";
import * as queues from "./queues.ts";
import * as receiving from "./receiving.ts";
import * as sending from "./sending.ts";
import * as tags from "./tags.ts";

export const ACTIONS: Actions = {
  AddPermission: permissions.addPermission,
  CancelMessageMoveTask: moves.cancelMessageMoveTask,
  ChangeMessageVisibility: receiving.changeMessageVisibility,
  ChangeMessageVisibilityBatch: receiving.changeMessageVisibilityBatch,
  CreateQueue: queues.createQueue,
  DeleteMessage: receiving.deleteMessage,
  DeleteMessageBatch: receiving.deleteMessageBatch,
  DeleteQueue: queues.deleteQueue,
  GetQueueAttributes: attributes.getQueueAttributes,
  GetQueueUrl: queues.getQueueUrl,
  ListDeadLetterSourceQueues: queues.listDeadLetterSourceQueues,
  ListMessageMoveTasks: moves.listMessageMoveTasks,
  ListQueues: queues.listQueues,
  ListQueueTags: tags.listQueueTags,
  PurgeQueue: queues.purgeQueue,
  ReceiveMessage: receiving.receiveMessage,
  RemovePermission: permissions.removePermission,
  SendMessage: sending.sendMessage,
  SendMessageBatch: sending.sendMessageBatch,
  SetQueueAttributes: attributes.setQueueAttributes,
  StartMessageMoveTask: moves.startMessageMoveTask,
  TagQueue: tags.tagQueue,
  UntagQueue: tags.untagQueue,
};
