/** This program of library_package_test.ts mixes the ES module with the CommonJS build. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";
import * as imported from "trilog-client";

const required = createRequire(import.meta.url)("trilog-client");
assert.notEqual(imported.Client, required.Client);
assert.deepEqual(Object.keys(required).sort(), Object.keys(imported).sort());

class Unpayable extends required.PermanentError {}
assert(!(new imported.PermanentError("other") instanceof Unpayable));
for (const other of [null, "text", new Error("other"), new imported.PermanentError("other")]) {
  assert(!(other instanceof required.TrilogError));
}

const tlsCa = readFileSync("tls/ca.pem", "utf8");
const client = await imported.Client.connect({ bootstrap: [process.env.BOOTSTRAP], tlsCa });
const queue = client.queue("payments", { backoffMs: 1, retries: 1 });
const worker = queue.process(() => Promise.reject(new Unpayable("no card")), { onError() {} });
const error = await (await queue.add(1)).result().catch((thrown) => thrown);
assert(error instanceof required.JobFailedError && error instanceof required.TrilogError);
assert(!(error instanceof required.AddManyError));
assert.equal(error.attempts, 1);
await worker.stop();
client.close();
