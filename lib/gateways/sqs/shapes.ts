/**
 * PURE. This module declares the input and output of every SQS action. Both wire formats of SQS
 * (the JSON and Query "dialects") are read and written from these declarations, and the types of
 * the actions are derived from them.
 */

export type Shape = Scalar | List | Dictionary | Structure;

interface Scalar {
  /** A `binary` value is a string in base64. */
  readonly kind: "string" | "binary" | "integer" | "boolean";
}

export interface List<Item = Shape> {
  readonly kind: "list";
  /** The name of each item in the Query dialect, which does not use the name of the member. */
  readonly element: string;
  readonly item: Item;
}

export interface Dictionary<Value = Shape> {
  readonly kind: "map";
  /** The names of each entry and of its key in the Query dialect. */
  readonly element: string;
  readonly key: "Name" | "Key";
  readonly value: Value;
}

type Members = { readonly [name: string]: Shape };

export interface Structure<Required = Members, Optional = Members> {
  readonly kind: "structure";
  readonly required: Required;
  readonly optional: Optional;
  /** The required and the optional members together. */
  readonly members: readonly (readonly [name: string, shape: Shape])[];
}

/** The values of a shape, as in Amazon's JSON protocol. */
export type ValueOf<S> = S extends { kind: "string" | "binary" } ? string
  : S extends { kind: "integer" } ? number
  : S extends { kind: "boolean" } ? boolean
  : S extends List<infer Item> ? readonly ValueOf<Item>[]
  : S extends Dictionary<infer Value> ? { readonly [key: string]: ValueOf<Value> }
  : S extends Structure<infer Required, infer Optional> ?
      & { readonly [Name in keyof Required]: ValueOf<Required[Name]> }
      & { readonly [Name in keyof Optional]?: ValueOf<Optional[Name]> | undefined }
  : never;

const string = { kind: "string" } as const;
const binary = { kind: "binary" } as const;
const integer = { kind: "integer" } as const;
const boolean = { kind: "boolean" } as const;

function list<Item extends Shape>(element: string, item: Item): List<Item> {
  return { kind: "list", element, item };
}

function map<Value extends Shape>(element: string, value: Value): Dictionary<Value> {
  return { kind: "map", element, key: element === "Tag" ? "Key" : "Name", value };
}

function structure<Required extends Members, Optional extends Members = Record<never, Shape>>(
  required: Required,
  optional: Optional = {} as Optional,
): Structure<Required, Optional> {
  const members = Object.entries<Shape>({ ...required, ...optional });
  return { kind: "structure", required, optional, members };
}

const queue = { QueueUrl: string };
const page = { NextToken: string, MaxResults: integer };
const attributes = map("Attribute", string);
const tags = map("Tag", string);
const attributeNames = list("AttributeName", string);
const queueUrls = list("QueueUrl", string);

const attributeValue = structure({ DataType: string }, {
  StringValue: string,
  BinaryValue: binary,
  StringListValues: list("StringListValue", string),
  BinaryListValues: list("BinaryListValue", binary),
});
const messageAttributes = map("MessageAttribute", attributeValue);

const sendOptions = {
  DelaySeconds: integer,
  MessageAttributes: messageAttributes,
  MessageSystemAttributes: map("MessageSystemAttribute", attributeValue),
  MessageDeduplicationId: string,
  MessageGroupId: string,
};
const sent = { MessageId: string, MD5OfMessageBody: string };
const sentDetails = {
  MD5OfMessageAttributes: string,
  MD5OfMessageSystemAttributes: string,
  SequenceNumber: string,
};

const message = structure(
  { MessageId: string, ReceiptHandle: string, MD5OfBody: string, Body: string },
  { Attributes: attributes, MD5OfMessageAttributes: string, MessageAttributes: messageAttributes },
);

const moveTask = structure({}, {
  TaskHandle: string,
  Status: string,
  SourceArn: string,
  DestinationArn: string,
  MaxNumberOfMessagesPerSecond: integer,
  ApproximateNumberOfMessagesMoved: integer,
  ApproximateNumberOfMessagesToMove: integer,
  FailureReason: string,
  StartedTimestamp: integer,
});

const failedEntry = structure({ Id: string, SenderFault: boolean, Code: string }, {
  Message: string,
});

function batch<Entry extends Shape, Result extends Shape>(
  action: string,
  entry: Entry,
  result: Result,
) {
  return {
    input: structure({ ...queue, Entries: list(`${action}RequestEntry`, entry) }),
    output: structure({}, {
      Successful: list(`${action}ResultEntry`, result),
      Failed: list("BatchResultErrorEntry", failedEntry),
    }),
  };
}

/** The shapes by action. An action whose `output` is null has no result. */
export const SHAPES = {
  AddPermission: {
    input: structure({
      ...queue,
      Label: string,
      AWSAccountIds: list("AWSAccountId", string),
      Actions: list("ActionName", string),
    }),
    output: null,
  },
  CancelMessageMoveTask: {
    input: structure({ TaskHandle: string }),
    output: structure({}, { ApproximateNumberOfMessagesMoved: integer }),
  },
  ChangeMessageVisibility: {
    input: structure({ ...queue, ReceiptHandle: string, VisibilityTimeout: integer }),
    output: null,
  },
  ChangeMessageVisibilityBatch: batch(
    "ChangeMessageVisibilityBatch",
    structure({ Id: string, ReceiptHandle: string }, { VisibilityTimeout: integer }),
    structure({ Id: string }),
  ),
  CreateQueue: {
    input: structure({ QueueName: string }, { Attributes: attributes, tags }),
    output: structure(queue),
  },
  DeleteMessage: { input: structure({ ...queue, ReceiptHandle: string }), output: null },
  DeleteMessageBatch: batch(
    "DeleteMessageBatch",
    structure({ Id: string, ReceiptHandle: string }),
    structure({ Id: string }),
  ),
  DeleteQueue: { input: structure(queue), output: null },
  GetQueueAttributes: {
    input: structure(queue, { AttributeNames: attributeNames }),
    output: structure({}, { Attributes: attributes }),
  },
  GetQueueUrl: {
    input: structure({ QueueName: string }, { QueueOwnerAWSAccountId: string }),
    output: structure(queue),
  },
  ListDeadLetterSourceQueues: {
    input: structure(queue, page),
    output: structure({ queueUrls }, { NextToken: string }),
  },
  ListMessageMoveTasks: {
    input: structure({ SourceArn: string }, { MaxResults: integer }),
    output: structure({}, { Results: list("ListMessageMoveTasksResultEntry", moveTask) }),
  },
  ListQueues: {
    input: structure({}, { QueueNamePrefix: string, ...page }),
    output: structure({}, { QueueUrls: queueUrls, NextToken: string }),
  },
  ListQueueTags: { input: structure(queue), output: structure({}, { Tags: tags }) },
  PurgeQueue: { input: structure(queue), output: null },
  ReceiveMessage: {
    input: structure(queue, {
      AttributeNames: attributeNames,
      MessageSystemAttributeNames: list("MessageSystemAttributeName", string),
      MessageAttributeNames: list("MessageAttributeName", string),
      MaxNumberOfMessages: integer,
      VisibilityTimeout: integer,
      WaitTimeSeconds: integer,
      ReceiveRequestAttemptId: string,
    }),
    output: structure({}, { Messages: list("Message", message) }),
  },
  RemovePermission: { input: structure({ ...queue, Label: string }), output: null },
  SendMessage: {
    input: structure({ ...queue, MessageBody: string }, sendOptions),
    output: structure(sent, sentDetails),
  },
  SendMessageBatch: batch(
    "SendMessageBatch",
    structure({ Id: string, MessageBody: string }, sendOptions),
    structure({ Id: string, ...sent }, sentDetails),
  ),
  SetQueueAttributes: { input: structure({ ...queue, Attributes: attributes }), output: null },
  StartMessageMoveTask: {
    input: structure({ SourceArn: string }, {
      DestinationArn: string,
      MaxNumberOfMessagesPerSecond: integer,
    }),
    output: structure({ TaskHandle: string }),
  },
  TagQueue: { input: structure({ ...queue, Tags: tags }), output: null },
  UntagQueue: { input: structure({ ...queue, TagKeys: list("TagKey", string) }), output: null },
} as const;

export type ActionName = keyof typeof SHAPES;

export type AttributeValue = ValueOf<typeof attributeValue>;
export type SqsMessage = ValueOf<typeof message>;
export type FailedEntry = ValueOf<typeof failedEntry>;
