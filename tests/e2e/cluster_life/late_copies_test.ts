/** These tests check that a real server that wakes up drops the deletions whose callers have gone. */

import { assertEquals, assertNotMatch } from "@std/assert";
import { eventually, skippedIf } from "../../../tools/harness/harness.ts";
import { RetryingClient, sendRequest } from "../http_client.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

const curl = findProgram("curl");
const withCurl = skippedIf(curl === null);
const CURL_TIMED_OUT = 28;
/** This is version 1 of Kafka's DeleteTopics: the length, the header, the topics and a timeout. */
const KAFKA_DELETION = "\0\0\0\x18" + "\0\x14\0\x01\0\0\0\x01\0\0" + "\0\0\0\x01\0\x04mail" +
  "\0\0\x10\0";

async function send(address: string, request: string): Promise<Deno.Conn> {
  const [hostname, port] = address.split(":");
  const socket = await Deno.connect({ hostname, port: Number(port) });
  await socket.write(new TextEncoder().encode(request));
  return socket;
}

/**
 * Abandons a deletion with curl, and another with a half-close. Returns a function that asserts that
 * the second caller is not told of a success.
 */
async function abandonDeletions(address: string): Promise<() => Promise<void>> {
  const socket = await send(
    address,
    "DELETE /topics?name=mail HTTP/1.1\r\nHost: localhost\r\n\r\n",
  );
  await socket.closeWrite();
  const args = ["--noproxy", "*", "-m", "2", "-X", "DELETE", `http://${address}/topics?name=mail`];
  assertEquals((await new Deno.Command(curl!, { args }).output()).code, CURL_TIMED_OUT);
  return async () => assertNotMatch(await new Response(socket.readable).text(), /^HTTP\S+ 2/);
}

function awaitDropped(address: string, count: number) {
  const sample = new RegExp(`^trilog_late_requests_total{.*"dropped".*} ${count}$`, "m");
  return eventually(
    `${count} requests are dropped`,
    async () => sample.test((await sendRequest(address, "GET /metrics")).text),
  );
}

withCurl.test("a server that wakes up does not delete a topic that was created again", async (harness) => {
  const servers = new Servers(harness);
  const [address, ...others] = servers.addresses;
  const [suspended] = await Promise.all(
    [1, 2, 3].map((number) => servers.started(number, "--join", servers.addresses.join())),
  );
  const client = new RetryingClient(others);
  const add = (text: string) =>
    client.sendWithRetries("POST /topics/mail/messages", { text, request_id: text });
  const change = (line: string, id: string) =>
    eventually(
      line,
      async () =>
        (await sendRequest(others[0], line, { name: "mail" }, { "trilog-request-id": id })).http ===
          200,
    );
  await change("POST /topics", "first");
  await servers.waitForSize(3, 3);
  suspended.signal("SIGSTOP");
  const assertRefused = await abandonDeletions(address);
  (await send(address, KAFKA_DELETION)).close();
  await change("DELETE /topics", "deletion");
  await change("POST /topics", "second");
  for (const text of ["a", "b", "c"]) await add(text);
  suspended.signal("SIGCONT");
  await assertRefused();
  await awaitDropped(address, 3);
  assertEquals((await add("d")).offset, 3);
});

withCurl.test("a manager's own HTTP port notices a close and a half-close after a stall", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true, managers: 1, brokers: 1 });
  const [{ http, process }] = cluster.managers;
  const client = new RetryingClient([http!]);
  await client.sendWithRetries("POST /topics", { name: "mail" });
  process.signal("SIGSTOP");
  const assertRefused = await abandonDeletions(http!);
  process.signal("SIGCONT");
  await assertRefused();
  // This port may discard a request together with its connection, before anything counts it.
  await client.sendWithRetries("POST /topics", { name: "later" });
  assertEquals((await client.sendWithRetries("DELETE /topics", { name: "mail" })).http, 200);
});
