/** This is the endpoint of webhook_test.ts. It prints every request that it has verified. */

import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import process from "node:process";
import { buffer } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";

const [secret, certificate] = process.argv.slice(2);
const JSON_TYPE = { "content-type": "application/json; charset=utf-8" };

const answers = {
  echo: (response, job) => response.writeHead(200, JSON_TYPE).end(JSON.stringify(job.data)),
  busy: (response, _job, isFirst) =>
    isFirst ? response.writeHead(429, { "retry-after": "1" }).end() : response.end("at last"),
  moved: (response) => response.writeHead(307, { location: "/elsewhere" }).end(),
  silent: (response) => response.writeHead(200).write("the beginning"),
  reset: (response) => response.destroy(),
  endless(response) {
    const timer = setInterval(() => response.write("x".repeat(30_000)), 1);
    response.on("close", () => clearInterval(timer));
  },
};

const seen = new Set();
const tls = { cert: readFileSync(`${certificate}.pem`), key: readFileSync(`${certificate}.key`) };
const server = createServer(tls, async (request, response) => {
  let job;
  try {
    job = new Webhook(secret).verify(await buffer(request), request.headers);
  } catch (error) {
    return response.writeHead(401).end(error.message);
  }
  console.log(JSON.stringify({ path: request.url, id: job.id }));
  const isFirst = !seen.has(request.headers["webhook-id"]);
  seen.add(request.headers["webhook-id"]);
  answers[job.id](response, job, isFirst);
}).listen(0, "127.0.0.1", () => console.error(server.address().port));
