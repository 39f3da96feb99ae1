/**
 * PURE. This module reads and writes Amazon's Query protocol, which older SDKs use. A request is a
 * form with names such as `Attribute.1.Name`, and a response is XML.
 */

import { escape } from "@std/html/entities";
import type { HttpResponse } from "../http/message.ts";
import { actionNamed, bodyText, type Dialect, invalidActionError } from "./dialect.ts";
import { missingParameterError, SqsError } from "./errors.ts";
import { type Pair, pairsOf } from "./form.ts";
import { checked } from "./input.ts";
import { isQueuePath } from "./recognition.ts";
import { type Dictionary, type Shape, SHAPES, type Structure } from "./shapes.ts";

const NAMESPACE = 'xmlns="http://queue.amazonaws.com/doc/2012-11-05/"';
/** The name of every known parameter has fewer parts than this. */
const MAX_NAME_PARTS = 10;

/** Amazon words this error differently in this dialect, and some programs match the text. */
const NO_SUCH_QUEUE_IN_QUERY = "The specified queue does not exist for this wsdl version.";

export const queryDialect: Dialect = {
  name: "query",

  read(request, origin) {
    const root = treeOf([...pairsOf(request.query), ...pairsOf(bodyText(request))]);
    const name = root.children.get("Action")?.value;
    if (name === undefined) {
      throw new SqsError("UnknownOperationException", "The request must contain an Action.");
    }
    const action = actionNamed(name);
    const isAboutNoQueue = action === "CreateQueue" || action === "ListQueues";
    if (isAboutNoQueue && isQueuePath(request.path)) throw invalidActionError(action);
    const input = () => {
      const fields = readStructure(SHAPES[action].input, root);
      if (request.path !== "/") fields.QueueUrl ??= origin + request.path;
      return checked(SHAPES[action].input, fields, "body");
    };
    return { action, input };
  },

  success(action, output, requestId) {
    const shape = SHAPES[action].output;
    const result = shape === null ? "" : xmlOf(`${action}Result`, shape, output);
    const metadata = element("ResponseMetadata", element("RequestId", requestId));
    return document(200, `${action}Response`, result + metadata, requestId);
  },

  failure(refusal, requestId) {
    const { code, status, senderFault } = refusal;
    const text = element("Message", xmlText(messageInQuery(refusal)));
    if (code === "UnknownOperationException") return document(status, code, text, requestId);
    const type = element("Type", senderFault ? "Sender" : "Receiver");
    const error = element("Error", `${type}${element("Code", code)}${text}<Detail/>`);
    return document(status, "ErrorResponse", error + element("RequestId", requestId), requestId);
  },
};

export function messageInQuery({ exception, message }: SqsError): string {
  return exception === "QueueDoesNotExist" ? NO_SUCH_QUEUE_IN_QUERY : message;
}

/** The parameters whose names share a prefix, by the next part of their names. */
interface Node {
  value?: string;
  readonly children: Map<string, Node>;
}

function treeOf(pairs: readonly Pair[]): Node {
  const root: Node = { children: new Map() };
  for (const [name, value] of pairs) {
    let node = root;
    for (const part of name.split(".", MAX_NAME_PARTS)) {
      const child = node.children.get(part) ?? { children: new Map() };
      node.children.set(part, child);
      node = child;
    }
    node.value ??= value;
  }
  return root;
}

/** Returns the value that the JSON dialect would have sent, except that all scalars are strings. */
function read(shape: Shape, node: Node): unknown {
  if (shape.kind === "structure") return readStructure(shape, node);
  if (shape.kind === "list") return itemsOf(node).map((item) => read(shape.item, item));
  return shape.kind === "map" ? readMap(shape, node) : node.value;
}

function readStructure({ members }: Structure, { children }: Node): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [name, shape] of members) {
    const node = children.get("element" in shape ? shape.element : name) ?? children.get(name);
    if (node !== undefined) fields[name] = read(shape, node);
  }
  return fields;
}

function readMap(shape: Dictionary, node: Node): Record<string, unknown> {
  const entries: Record<string, unknown> = Object.create(null);
  for (const { children } of itemsOf(node)) {
    const key = children.get(shape.key)?.value;
    if (key === undefined) throw missingParameterError(`${shape.element}.${shape.key}`);
    if (key in entries) {
      const message = `${shape.element} name '${key.slice(0, 256)}' already exists.`;
      throw new SqsError("InvalidParameterValue", message);
    }
    entries[key] = read(shape.value, children.get("Value") ?? { value: "", children: new Map() });
  }
  return entries;
}

/** Returns the items of a list in the order of their numbers. A single item needs no number. */
function itemsOf(node: Node): Node[] {
  const numbered = [...node.children].filter(([part]) => /^\d+$/.test(part));
  if (numbered.length === 0) return node.value || node.children.size > 0 ? [node] : [];
  return numbered.sort(([left], [right]) => Number(left) - Number(right)).map(([, item]) => item);
}

/** Returns the XML of a member. The items of lists and maps have no enclosing element. */
function xmlOf(name: string, shape: Shape, value: unknown): string {
  if (value === undefined) return "";
  const fields = value as Readonly<Record<string, unknown>>;
  switch (shape.kind) {
    case "structure":
      return element(name, shape.members.map(([key, of]) => xmlOf(key, of, fields[key])).join(""));
    case "list":
      return (value as unknown[]).map((item) => xmlOf(shape.element, shape.item, item)).join("");
    case "map":
      return Object.entries(fields).map(([key, item]) =>
        element(shape.element, element(shape.key, xmlText(key)) + xmlOf("Value", shape.value, item))
      ).join("");
    default:
      return element(name, xmlText(String(value)));
  }
}

function element(name: string, content: string): string {
  return content === "" ? `<${name}/>` : `<${name}>${content}</${name}>`;
}

/**
 * The characters that XML cannot carry as they are. A parser would turn a carriage return into a
 * line feed, which would break the digest of a message. The others never occur in valid messages.
 */
const NOT_LITERAL = /[^\t\n\x20-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu;

function xmlText(text: string): string {
  return escape(text).replace(NOT_LITERAL, (found) => found === "\r" ? "&#xD;" : "\ufffd");
}

function document(status: number, root: string, content: string, requestId: string): HttpResponse {
  const headers = { "content-type": "text/xml", "x-amzn-requestid": requestId };
  const body = `<?xml version="1.0"?><${root} ${NAMESPACE}>${content}</${root}>`;
  return { status, headers, body };
}
