// This web service signs users up, and leaves their e-mails to background jobs.

import { mkdir, readdir, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import process from "node:process";
import { Client } from "trilog";

const {
  TRILOG_BOOTSTRAP = "127.0.0.1:9001",
  PORT = "8080",
  REPORT_CRON = "0 3 * * *",
  TIPS_DELAY_MS = "86400000",
} = process.env;

// These calls change nothing when they are repeated, so the service makes them at every start.
const client = await Client.connect({ bootstrap: TRILOG_BOOTSTRAP.split(",") });
await client.createTopic("mail", { untilDone: true, ifNotExists: true });
await client.createTopic("reports", { untilDone: true, ifNotExists: true });
await client.jobs("senders").configure({ topics: ["mail"], timeoutMs: 60_000 });
await client.jobs("reporters").configure({ topics: ["reports"], timeoutMs: 600_000 });
await client.schedules("reports").set("nightly", {
  cron: REPORT_CRON,
  zone: "Europe/Berlin",
  missed: "all",
  value: { to: "owner@example.com" },
});
await mkdir("users", { recursive: true });

/** Stores a user and enqueues two e-mails. Their ids make it safe to repeat a sign-up. */
async function signUp(to) {
  await writeFile(`users/${to}`, "");
  await client.enqueue("mail", { to, subject: "Welcome" }, {
    id: `welcome:${to}`,
    priority: "high",
  });
  await client.enqueue("mail", { to, subject: "Tips for your first week" }, {
    id: `tips:${to}`,
    delayMs: Number(TIPS_DELAY_MS),
  });
}

/** Returns the status and the body of the response to a request. */
async function respond({ method, url }) {
  const { pathname, searchParams } = new URL(url, "http://localhost");
  if (method === "GET" && pathname === "/stats") {
    return [200, { users: (await readdir("users")).length }];
  }
  if (method !== "POST" || pathname !== "/signup") return [404, { error: "no such page" }];
  const email = searchParams.get("email") ?? "";
  if (!/^[\w.+-]{1,64}@[\w.-]{1,180}$/.test(email)) return [400, { error: "invalid address" }];
  await signUp(email);
  return [202, { email }];
}

const server = createServer(async (request, response) => {
  const [status, body] = await respond(request).catch((error) => {
    console.error(error);
    return [503, { error: "please try again" }];
  });
  response.writeHead(status, { "content-type": "application/json" });
  response.end(`${JSON.stringify(body)}\n`);
});
server.listen(Number(PORT), "127.0.0.1", () => console.log(`listening on port ${PORT}`));
process.on("SIGTERM", () => server.close(() => client.close()));
