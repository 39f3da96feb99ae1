/** These tests check how SQS requests are recognised, read and answered in both dialects. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import {
  ClientClosedError,
  type ErrorCode,
  errorCodes,
  TrilogError,
} from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type Closable, Connections } from "../../../lib/gateways/http/server/connections.ts";
import { noSuchQueueError } from "../../../lib/gateways/sqs/errors.ts";
import { isSqsRequest } from "../../../lib/gateways/sqs/recognition.ts";
import { listening } from "../http/listening.ts";
import { BASE_URL, formRequest, httpRequest, jsonRequest, urlOf, withHeaders } from "./requests.ts";
import { WireFixture } from "./wire_fixture.ts";

const QueueUrl = urlOf("q");
const QUEUE_PATH = "/000000000000/q";
const LIST = jsonRequest("ListQueues", {});

Deno.test("sqs: its requests are told from those of the HTTP API", () => {
  const signedFor = (service: string) => ({
    authorization: `AWS4-HMAC-SHA256 Credential=k/20260101/r/${service}/aws4_request`,
  });
  const ofSqs = [
    LIST,
    formRequest("Version=1&Action=ListQueues"),
    httpRequest("GET", "/?Action=ListQueues"),
    httpRequest("GET", QUEUE_PATH),
    httpRequest("POST", "/queue/q", signedFor("sqs")),
    httpRequest("GET", "/sqs?X-Amz-Credential=k%2F20260101%2Fr%2Fsqs%2Faws4_request"),
  ];
  const others = [
    httpRequest("GET", "/"),
    formRequest("NoAction=1"),
    formRequest("Action=x", "/topics"),
    httpRequest("GET", "/topics/1?Action=x"),
    httpRequest("GET", "/metrics", signedFor("aps")),
    httpRequest("GET", "/metrics?X-Amz-Credential=k%2F20260101%2Fr%2Faps%2Faws4_request"),
    httpRequest("HEAD", `${QUEUE_PATH}?Action=DeleteQueue`),
  ];
  assertEquals(ofSqs.filter((request) => !isSqsRequest(request)), []);
  assertEquals(others.filter(isSqsRequest), []);
});

Deno.test("sqs: both dialects give an action the same input", async () => {
  const wire = new WireFixture();
  const entry = (n: number) => `SendMessageBatchRequestEntry.${n}`;
  const attribute = `${entry(2)}.MessageAttribute.1`;
  const cases: [string, object, string][] = [
    [
      "SendMessageBatch",
      {
        QueueUrl,
        Entries: [{
          Id: "a",
          MessageBody: "x y+é",
          MessageAttributes: { n: { DataType: "Binary", BinaryValue: "AP8=" } },
        }, { Id: "b", MessageBody: "", DelaySeconds: 5 }],
      },
      `${entry(10)}.Id=b&${entry(10)}.MessageBody=&${entry(10)}.DelaySeconds=5&${entry(2)}.Id=a&` +
      `${entry(2)}.MessageBody=x+y%2B%C3%A9&${attribute}.Name=n&` +
      `${attribute}.Value.DataType=Binary&${attribute}.Value.BinaryValue=AP8%3D`,
    ],
    ["DeleteMessageBatch", { QueueUrl, Entries: [] }, "Entries="],
    ["TagQueue", { QueueUrl, Tags: { a: "", b: "c" } }, "Tag.1.Key=a&Tag.2.Key=b&Tag.2.Value=c"],
    [
      "SetQueueAttributes",
      { QueueUrl, Attributes: { A: "1" } },
      "Attribute.Name=A&Attribute.Value=1",
    ],
    ["ReceiveMessage", { QueueUrl, AttributeNames: ["All"] }, "AttributeName=All&Unknown=1"],
  ];
  for (const [action, input, form] of cases) {
    const inPath = httpRequest("GET", `${QUEUE_PATH}?Action=${action}&${form}`);
    const inBody = formRequest(`Action=${action}&QueueUrl=${QueueUrl}&${form}`, "/1/other");
    for (const request of [jsonRequest(action, input), inPath, inBody]) {
      assertEquals(await wire.outcome(request), "200");
      assertEquals([wire.lastCall.action, wire.lastCall.input], [action, input]);
    }
  }
});

Deno.test("sqs: a key named __proto__ is an ordinary key", async () => {
  const wire = new WireFixture();
  const json = jsonRequest("TagQueue", `{"QueueUrl":"q","Tags":{"__proto__":"v"}}`);
  const form = formRequest("Action=TagQueue&Tag.1.Key=__proto__&Tag.1.Value=v", QUEUE_PATH);
  for (const request of [json, form]) {
    await wire.outcome(request);
    const { Tags } = wire.lastCall.input as { Tags: object };
    assertEquals(Object.entries(Tags), [["__proto__", "v"]]);
  }
});

Deno.test("sqs: bad input gets Amazon's error and reaches no action", async () => {
  const wire = new WireFixture();
  const send = (more: object) =>
    jsonRequest("SendMessage", { QueueUrl, MessageBody: "m", ...more });
  const form = (text: string) => formRequest(text, QUEUE_PATH);
  const binary = { MessageAttributes: { a: { DataType: "Binary", BinaryValue: "*" } } };
  const cases = {
    "400 InvalidAction": [
      jsonRequest("constructor", {}),
      withHeaders(LIST, { "x-amz-target": "DynamoDB.ListQueues" }),
      form("Action=ListQueues"),
    ],
    "400 MalformedInput": [jsonRequest("ListQueues", "{"), { ...LIST, body: Uint8Array.of(255) }],
    "400 MalformedQueryString": [
      form("Action=SendMessage&MessageBody=%E9"),
      form(`Action=PurgeQueue${"&a=1".repeat(5_000)}`),
    ],
    "400 MissingParameter": [
      send({ MessageBody: null }),
      formRequest("Action=PurgeQueue"),
      form("Action=TagQueue&Tag.1.Value=v"),
    ],
    "400 InvalidParameterValue": [
      jsonRequest("ListQueues", "[]"),
      send({ MessageBody: 1 }),
      send({ DelaySeconds: 1.5 }),
      send({ DelaySeconds: 1e30 }),
      send(binary),
      jsonRequest("DeleteMessageBatch", { QueueUrl, Entries: [null] }),
      form("Action=ReceiveMessage&WaitTimeSeconds="),
      form("Action=TagQueue&Tag.1.Key=a&Tag.2.Key=a"),
    ],
  };
  for (const [outcome, requests] of Object.entries(cases)) {
    for (const request of requests) assertEquals(await wire.outcome(request), outcome);
  }
  const { status, body } = await wire.service.handle(httpRequest("GET", QUEUE_PATH));
  assertEquals([status, body.includes("<UnknownOperationException ")], [404, true]);
  assertEquals(wire.calls, []);
  assertEquals(wire.counted.slice(2, 4), ["SQS other 400", "SQS ListQueues 400"]);
});

Deno.test("sqs: XML keeps every character of a message, and lists have no wrapper", async () => {
  const wire = new WireFixture();
  const receive = formRequest("Action=ReceiveMessage", QUEUE_PATH);
  assertStringIncludes((await wire.service.handle(receive)).body, "<ReceiveMessageResult/>");
  const MessageAttributes = { "<": { DataType: "String", StringValue: "😀" } };
  wire.answer = () => ({ Messages: [{ Body: "<a&b>\r\n", MessageAttributes }, { Body: "2" }] });
  assertStringIncludes(
    (await wire.service.handle(receive)).body,
    "<ReceiveMessageResult><Message><Body>&lt;a&amp;b&gt;&#xD;\n</Body><MessageAttribute>" +
      "<Name>&lt;</Name><Value><DataType>String</DataType><StringValue>😀</StringValue></Value>" +
      "</MessageAttribute></Message><Message><Body>2</Body></Message></ReceiveMessageResult>",
  );
  const { body } = await wire.service.handle(formRequest("Action=%00%3C"));
  assertStringIncludes(body, "The action \ufffd&lt; is not valid");
});

Deno.test("sqs: an error has the name and the code that SDKs compare", async () => {
  const wire = new WireFixture();
  wire.answer = () => Promise.reject(noSuchQueueError());
  const { headers, body } = await wire.service.handle(LIST);
  assertEquals(headers["x-amzn-query-error"], "AWS.SimpleQueueService.NonExistentQueue;Sender");
  assertEquals(JSON.parse(body).__type, "com.amazonaws.sqs#QueueDoesNotExist");
  assertStringIncludes(
    (await wire.service.handle(formRequest("Action=ListQueues"))).body,
    "<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>",
  );
});

Deno.test("sqs: whatever a failover causes is a 503, and so is a timeout", async () => {
  const wire = new WireFixture();
  const temporary = (Object.keys(errorCodes) as ErrorCode[])
    .filter((code) => errorCodes[code].retryable && code !== "too_many_attempts");
  const errors = [
    ...temporary.map((code) => new TrilogError(code, code)),
    new TrilogError("outcome_unknown", "out of retries", { retryable: false }),
    new TrilogError("unavailable", "out of retries", { retryable: false }),
    new ClientClosedError("s1"),
  ];
  for (const error of errors) {
    wire.answer = () => Promise.reject(error);
    assertEquals(await wire.outcome(LIST), "503 ServiceUnavailable", error.message);
  }
  wire.answer = () => Promise.reject(new TypeError("a bug"));
  assertEquals(await wire.outcome(LIST), "500 InternalError");
  wire.answer = () => new Promise(() => {});
  const poll = wire.outcome(jsonRequest("ReceiveMessage", { QueueUrl }));
  const [timer] = wire.timers;
  assert(timer.delayMs > 20_000, "the longest poll fits");
  timer.run();
  assertEquals(await poll, "503 ServiceUnavailable");
});

Deno.test("sqs: queue URLs use the host and scheme under which the caller came", async () => {
  const baseUrl = async (headers: Record<string, string>, isEncrypted = false) => {
    const wire = new WireFixture();
    await wire.outcome({ ...withHeaders(LIST, headers), isEncrypted });
    return wire.lastCall.context.baseUrl;
  };
  assertEquals(await baseUrl({}), BASE_URL);
  assertEquals(await baseUrl({ host: "[::1]:1" }, true), "https://[::1]:1");
  assertEquals(await baseUrl({ host: "a", "x-forwarded-proto": "https" }), "https://a");
  assertEquals(await baseUrl({ host: "a/b c" }), "http://10.0.0.1:9001");
  assertEquals(await baseUrl({ host: "a", "x-forwarded-proto": "HTTPS, http" }), "https://a");
});

Deno.test("sqs: queue URLs keep the path of the caller's endpoint", async () => {
  const wire = new WireFixture();
  const prefixes = {
    "/sqs": "/sqs",
    "/a/b/": "/a/b",
    [QUEUE_PATH]: "",
    [`/sqs${QUEUE_PATH}/`]: "/sqs",
    "/<a>": "",
  };
  for (const [path, prefix] of Object.entries(prefixes)) {
    assertEquals(await wire.outcome({ ...LIST, path }), "200");
    assertEquals(wire.lastCall.context.baseUrl, BASE_URL + prefix, path);
  }
});

Deno.test("sqs: web pages are refused, and Celery's user agent is not", async () => {
  const wire = new WireFixture();
  const agent = { "user-agent": "Mozilla/5.0 (compatible; pycurl)" };
  const authorization = "AWS4-HMAC-SHA256 Credential=k/20260101/r/sqs/aws4_request";
  const purge = `${QUEUE_PATH}?Action=PurgeQueue`;
  const ofPages = [
    withHeaders(formRequest("Action=ListQueues"), { origin: "null" }),
    httpRequest("GET", purge, { host: "10.0.0.1", "sec-fetch-site": "cross-site" }),
    // An image from an insecure address has neither of those headers.
    httpRequest("GET", purge, { host: "10.0.0.1", ...agent }),
    // After DNS rebinding a page can add headers, but the host is its own.
    httpRequest("GET", purge, { authorization, "accept-language": "en" }),
  ];
  for (const request of ofPages) assertEquals(await wire.outcome(request), "403 AccessDenied");
  assertEquals(await wire.outcome(withHeaders(LIST, agent)), "200");
  assertEquals(await wire.outcome(withHeaders(formRequest("Action=ListQueues"), agent)), "200");
});

Deno.test("sqs: the largest message fits with every character escaped", async () => {
  const wire = new WireFixture();
  const { service } = wire;
  const bodyRules = service.bodyRules.bind(service);
  await using http = await listening(service.handle.bind(service), { bodyRules });
  const body = `{"QueueUrl":"q","MessageBody":"${"\\u003c".repeat(limits.messageBytes)}"}`;
  const headers = { "x-amz-target": "AmazonSQS.SendMessage" };
  const response = await fetch(`http://127.0.0.1:${http.port}/`, { method: "POST", headers, body });
  assertEquals([response.status, await response.text()], [200, "{}"]);

  using connection = await Deno.connect({ port: http.port });
  const length = `Content-Length: ${limits.sqsBodyBytes + 1}`;
  const head = `POST ${QUEUE_PATH} HTTP/1.1\r\nHost: x\r\n${length}\r\n\r\n`;
  await connection.write(new TextEncoder().encode(head));
  const refusal = await new Response(connection.readable).text();
  assertStringIncludes(refusal, "<Code>InvalidParameterValue</Code>");
});

Deno.test("sqs: one address can hold 2,000 long polls, and others still connect", () => {
  const connections = new Connections<Closable>(limits.httpConnections);
  const poll = (remoteAddress: string) => {
    const socket = { remoteAddress, destroy: () => {} };
    connections.add(socket);
    void connections.respondInOrder(socket, () => new Promise(() => {}));
  };
  for (let count = 0; count < limits.httpConnections; count += 1) poll("10.0.0.1");
  const { size } = connections;
  assert(size >= 2_000, `${size} polls`);
  poll("10.0.0.2");
  assertEquals(connections.size, size + 1);
});

Deno.test("sqs: the Query dialect answers in JSON if the request prefers it", async () => {
  const wire = new WireFixture();
  const ask = async (form: string, accept = "application/json, text/plain, */*") =>
    (await wire.service.handle(withHeaders(formRequest(form), { accept }))).body;
  const message = { MessageId: "i", ReceiptHandle: "h", MD5OfBody: "d", Body: "b" };
  wire.answer = () => ({ Messages: [{ ...message, Attributes: { SenderId: "s" } }] });
  const receive = "Action=ReceiveMessage&QueueUrl=q";
  const absent = { MD5OfMessageAttributes: null, MessageAttributes: null };
  const messages = [{ ...message, ...absent, Attributes: [{ Name: "SenderId", Value: "s" }] }];
  assertEquals(JSON.parse(await ask(receive)), {
    ReceiveMessageResponse: {
      ReceiveMessageResult: { messages },
      ResponseMetadata: { RequestId: "id-1" },
    },
  });
  assertEquals(JSON.parse(await ask("Action=Nothing")).Error.Code, "InvalidAction");
  for (const xml of [await ask("Version=1"), await ask(receive, "text/xml, application/json")]) {
    assertEquals(xml.slice(0, 5), "<?xml");
  }
});
