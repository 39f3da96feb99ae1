/** Jest runs this file in the CommonJS project of library_package_test.ts. */

const { readFile, readFileSync } = require("node:fs");
const { promisify } = require("node:util");
const { Client, JobFailedError, TrilogError } = require("trilog-client");

const bootstrap = [require("node:process").env.BOOTSTRAP];

test("a queue runs jobs, and a failure has its class", async () => {
  const client = await Client.connect({ bootstrap, tlsCa: readFileSync("tls/ca.pem", "utf8") });
  const queue = client.queue("mail", { retries: 0 });
  const errors = [];
  const handler = ({ data }) => data === "missing" ? promisify(readFile)(data) : `sent to ${data}`;
  const worker = queue.process(handler, { onError: ({ code }) => errors.push(code) });
  await expect((await queue.add("ann")).result()).resolves.toBe("sent to ann");
  await expect((await queue.add("missing")).result()).rejects.toBeInstanceOf(JobFailedError);
  expect(errors).toEqual(["ENOENT"]);
  await worker.stop();

  await client.createTopic("events");
  const producer = client.producer({ compression: "gzip" });
  await producer.send("events", { value: require("node:buffer").Buffer.from("hello") });
  await producer.stop();
  const { records } = await client.reader("events", 0, { from: 0 }).next();
  expect(new TextDecoder().decode(records[0].value)).toBe("hello");
  client.close();
}, 120_000);

test("an error names the library's option", async () => {
  const error = await Client.connect({ bootstrap }, 60_000).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(TrilogError);
  expect(error.message).toMatch(/TLS needs the option tlsCa/);
}, 120_000);
