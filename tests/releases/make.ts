/**
 * This script creates the fixtures of a release, which are the data that its servers stored and
 * their responses.
 *
 *     git worktree add /tmp/release COMMIT && (cd /tmp/release && deno task compile)
 *     deno run -A --no-check tests/releases/make.ts /tmp/release COMMIT
 */

import { assertStringIncludes } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { eventually, Harness, type RunningProcess, sleep } from "../../tools/harness/harness.ts";
import { STORED_PORTS } from "../../tools/harness/ports.ts";
import { outputOf } from "../../tools/harness/programs.ts";
import { answersOfLevel3, fillLevel3 } from "./level_3_data.ts";
import { answersOfLevel4, fillLevel4 } from "./level_4_data.ts";
import {
  answersOfLevel5,
  fillLevel5,
  fillLostServer,
  identityOfLevel5,
  ROUTINE_BACKUP,
} from "./level_5_data.ts";
import { LEVEL_5_LOGS } from "./level_5_logs.ts";
import { answersOfLevel6, fillLevel6, leaveJobId } from "./level_6_data.ts";
import { LEVEL_6_LOGS } from "./level_6_logs.ts";
import { answersOfLevel7, fillLevel7, fillNewReplicas, loseUnsyncedFiles } from "./level_7_data.ts";
import { LEVEL_7_LOGS } from "./level_7_logs.ts";
import { answersOfLevel8, fillLevel8, LEVEL_8_BACKUP } from "./level_8_data.ts";
import { LEVEL_8_LOGS } from "./level_8_logs.ts";
import {
  answersOfLevel9,
  assertHistoryIsDeferred,
  deferHistory,
  fillLevel9,
  fillOriginal,
} from "./level_9_data.ts";
import { storeLibrarySnapshot } from "./level_9_library.ts";
import { LEVEL_9_LOGS } from "./level_9_logs.ts";
import { answersOfLevel10, fillLevel10 } from "./level_10_data.ts";
import { LEVEL_10_LOGS } from "./level_10_logs.ts";
import { messagesOf } from "./messages.ts";
import {
  answersOfServer,
  fillServer,
  type Run,
  secretFile,
  SERVER_TOKEN,
  STORED_USER,
} from "./server_data.ts";
import { packFolder } from "./stored.ts";
import { recordLogs } from "./stored_logs.ts";

const PARTITIONS = ["logs/0", "orders/0", "orders/1", "orders/2", "kept/0", "web/0", "web/1"];
const GROUPS = [["group", "describe", "billing"], ["group", "describe", "audit"]];
const BANK = "accounts\nhistory acc1\nhistory acc2\n";
const STORE = "list\n";

const [source, release] = [Deno.realPathSync(Deno.args[0]), Deno.args[1]];
const out = join(import.meta.dirname!, release);
const harness = new Harness(join(source, "dist", "trilog"));
const work = harness.temporaryDirectory();
const base = STORED_PORTS;
const address = (port: number) => `127.0.0.1:${base + port}`;
const bootstrap = [1, 2, 3].map(address).join(",");
const http = `http://${address(201)}`;

const done = harness.runOk.bind(harness);
const queue = (args: readonly string[], input = "") =>
  done([...args, "--bootstrap", bootstrap], input);

async function ask(path: string, parameters?: object): Promise<Record<string, unknown>> {
  const body = parameters === undefined ? undefined : JSON.stringify(parameters);
  const answer = await fetch(http + path, body === undefined ? {} : { method: "POST", body });
  return await answer.json();
}

function jsonLines(text: string): unknown[] {
  return text.trimEnd().split("\n").map((line) => JSON.parse(line));
}

function lines(count: number, line: (number: number) => string): string {
  return Array.from({ length: count }, (_, at) => `${line(at + 1)}\n`).join("");
}

async function bundle(name: string): Promise<string> {
  const { exports } = JSON.parse(Deno.readTextFileSync(join(source, "deno.json")));
  const file = join(work, `${name}.js`);
  const args = ["bundle", "--quiet", "--minify", "--platform", "deno", "--output", file];
  await outputOf([Deno.execPath(), ...args, exports[`./${name}`]], { cwd: source });
  return file;
}

/** Copies the data directory of stopped servers into the folder that is packed. */
function keep(folder: string, name: string): void {
  copySync(join(work, folder), join(work, "kept", name));
}

async function up(): Promise<{ readonly run: RunningProcess; readonly pids: readonly number[] }> {
  const flags = ["--base-port", String(base), "--segment-bytes", "16KiB"];
  const run = harness.start("up", "--data", join(work, "queue"), ...flags);
  await run.line("stdout", /^ready/);
  const servers = run.lines("stdout").filter((line) => /^(manager|broker)/.test(line));
  return { run, pids: servers.map((line) => Number(line.split(/ +/).at(-1))) };
}

async function fillQueue(client: string): Promise<void> {
  for (
    const [name, ...flags] of [
      ["logs"],
      ["orders", "--partitions", "3"],
      ["kept", "--retention-bytes", "64KiB"],
      ["web", "--partitions", "2"],
    ]
  ) await eventually(name, () => queue(["topic", "create", name, ...flags]));
  await queue(["produce", "logs"], lines(2_000, (at) => `line ${at} ${"x".repeat(60)}`));
  const keyed = ["produce", "orders", "--key-separator", ":", "--compression", "gzip"];
  await queue(keyed, lines(600, (at) => `k${at % 50}:v${at}`));
  for (let part = 0; part < 20; part += 1) {
    const old = lines(100, (at) => `old ${part * 100 + at} ${"y".repeat(100)}`);
    await queue(["produce", "kept"], old);
  }
  await sendWithHeaders(client);
  await queue(["consume", "orders", "--group", "billing", "--max", "200"]);
  await queue(["consume", "logs", "--group", "audit", "--max", "500"]);
  await ask("/producer/register", { topic: "web" });
  await ask("/consumer/register", { topic: "web" });
  for (let at = 0; at < 20; at += 1) {
    const message = { topic: "web", producer_id: 1, message: `web ${at}`, partition: at % 2 };
    await ask("/producer/produce", message);
  }
  for (let at = 0; at < 3; at += 1) await ask("/consumer/consume?topic=web&consumer_id=1");
}

async function sendWithHeaders(path: string): Promise<void> {
  const { Client } = await import(path);
  const client = await Client.connect({ bootstrap: bootstrap.split(",") });
  const producer = client.producer({ compression: "gzip" });
  const bytes = (text: string) => new TextEncoder().encode(text);
  const sent = Array.from({ length: 100 }, (_, at) =>
    producer.send("orders", {
      key: bytes(`h${at % 7}`),
      value: at % 10 === 0 ? null : bytes(`with headers ${at}`),
      headers: [{ key: "trace", value: bytes(`t${at}`) }],
    }));
  await Promise.all(sent);
  await producer.stop();
  client.close();
}

async function makeQueue(client: string): Promise<object> {
  const { run, pids } = await up();
  await fillQueue(client);
  // Retention must have finished, or it would later delete messages that the answers list.
  await sleep(12_000);
  await queue(["cluster", "backup", join(work, "kept", "backup"), "--with-data"]);
  const answers = {
    messages: await messagesOf(await import(client), bootstrap, PARTITIONS),
    groups: await Promise.all(GROUPS.map(async (words) => {
      return { words, answer: JSON.parse(await queue([...words, "--json"])) };
    })),
    size: await ask("/size?topic=web&consumer_id=1"),
  };
  for (const pid of pids) Deno.kill(pid, "SIGKILL");
  await run.kill();
  keep("queue", "queue-hard");
  const again = await up();
  await eventually("all messages", () => queue(["group", "describe", "billing"]));
  await again.run.terminate();
  keep("queue", "queue-clean");
  return answers;
}

/** Describes one `trilog server`. `login` has flags for the server and its clients. */
function serverOf(name: string, login: readonly string[]) {
  const listen = address(50);
  const flags = ["--listen", listen, "--data", join(work, name), ...login];
  const start = (...more: string[]) =>
    harness.start("server", ...flags, ...more, "--segment-bytes", "16KiB");
  const run: Run = (words, input = "") => {
    const at = words.includes("--") ? words.indexOf("--") : words.length;
    return done(words.toSpliced(at, 0, "--bootstrap", listen, ...login), input);
  };
  return { listen, start, run };
}

/** Records one `trilog server` and its backup. */
async function recordServer(
  name: string,
  login: readonly string[],
  fill: (run: Run, address: string) => Promise<void>,
  answersOf: (run: Run, address: string) => Promise<object>,
  backUp = (run: Run, file: string) => run(["cluster", "backup", file, "--with-data"]),
): Promise<object> {
  const { listen, start, run } = serverOf(name, login);
  const first = start();
  if (login.length > 0) await run(["cluster", "open"]);
  await fill(run, listen);
  await backUp(run, join(work, "kept", `${name}-backup`));
  const answers = await answersOf(run, listen);
  await first.kill();
  keep(name, `${name}-hard`);
  const second = start();
  await eventually("the server", () => answersOf(run, listen));
  await second.terminate();
  keep(name, `${name}-clean`);
  return answers;
}

const token = ["--token-file", secretFile(work, "token", SERVER_TOKEN)];
const passwordFile = secretFile(work, "password", STORED_USER.password);

/** Records a server that uses the features of level 2. */
function makeServer(client: string): Promise<object> {
  return recordServer("server", token, async (run, listen) => {
    await fillServer(run, client, listen);
    const password = ["--new-password-file", passwordFile];
    await run(["user", "add", "root", "--admin", ...password]);
    await run(["user", "add", STORED_USER.name, ...password]);
    await run(["grant", STORED_USER.name, "consume", "paid"]);
  }, answersOfServer);
}

/** Records a server that uses the features of level 5, and has replaced a lost one. */
async function makeLevel5(client: string): Promise<object> {
  const backUp = async (run: Run, file: string) => {
    await run(["cluster", "backup", file, ...ROUTINE_BACKUP]);
    return await run(["cluster", "backups", "--stored"]);
  };
  const [lost, lostBackup] = [serverOf("lost", []), join(work, "lost-backup")];
  const server = lost.start();
  await fillLostServer(lost.run, client, lost.listen);
  await backUp(lost.run, lostBackup);
  await server.kill();
  Deno.writeFileSync(join(work, "kept", "level-5-logs"), await recordLogs(source, LEVEL_5_LOGS));
  return await recordServer(
    "level-5",
    [],
    (run, listen) => fillLevel5(run, client, listen, lostBackup),
    async (run, listen) => ({
      data: await answersOfLevel5(run, listen),
      identity: await identityOfLevel5(run, listen),
    }),
    backUp,
  );
}

/** Records a server while it waits for a restore, and again once it uses the features of level 6. */
async function makeLevel6(client: string): Promise<object> {
  const [lost, lostBackup] = [serverOf("lost-ids", []), join(work, "lost-ids-backup")];
  const server = lost.start();
  await leaveJobId(lost.run, client, lost.listen);
  await lost.run(["cluster", "backup", lostBackup, "--with-data"]);
  await server.kill();
  const next = serverOf("level-6", []);
  const closed = next.start("--start-closed");
  await eventually("a closed cluster", () => next.run(["cluster", "level"]));
  await closed.terminate();
  keep("level-6", "level-6-closed");
  Deno.writeFileSync(join(work, "kept", "level-6-logs"), await recordLogs(source, LEVEL_6_LOGS));
  const fill = (run: Run, listen: string) => fillLevel6(run, client, listen, lostBackup);
  return await recordServer("level-6", [], fill, answersOfLevel6);
}

/** Records a server that has just created replicas, and one that uses the other features of level 7. */
async function makeLevel7(client: string): Promise<object> {
  const created = serverOf("created", []);
  const server = created.start();
  await fillNewReplicas(created.run, client, created.listen);
  await server.kill();
  keep("created", "level-7-created");
  // This fails if the kill came too late.
  loseUnsyncedFiles(join(work, "created"));
  Deno.writeFileSync(join(work, "kept", "level-7-logs"), await recordLogs(source, LEVEL_7_LOGS));
  const fill = (run: Run, listen: string) => fillLevel7(run, client, listen);
  const answers = await recordServer("level-7", [], fill, answersOfLevel7);
  const broker = join(work, "level-7", "broker");
  const records = await done(["inspect", broker, "--group", "merged/0", "--records"]);
  for (const kind of ["with job ids", "from separate requests"]) {
    assertStringIncludes(records, kind);
  }
  return answers;
}

async function makeLevel8(client: string): Promise<object> {
  Deno.writeFileSync(join(work, "kept", "level-8-logs"), await recordLogs(source, LEVEL_8_LOGS));
  return await recordServer(
    "level-8",
    [],
    (run, listen) => fillLevel8(run, client, listen, join(work, "level-8")),
    answersOfLevel8,
    (run, file) => run(["cluster", "backup", file, ...LEVEL_8_BACKUP]),
  );
}

/** Records a member of `trilog/raft`, and a server that has started on a copy. */
async function makeLevel9(client: string, raft: string): Promise<object> {
  Deno.writeFileSync(join(work, "kept", "level-9-logs"), await recordLogs(source, LEVEL_9_LOGS));
  await storeLibrarySnapshot(raft, join(work, "kept", "level-9-library"));
  const { start, run, listen } = serverOf("level-9", []);
  const original = start();
  await fillOriginal(run, client, listen);
  await original.terminate();
  await done(["recover", join(work, "level-9"), "--accept-loss"]);
  const fill = () => fillLevel9(run, client, listen);
  const answers = await recordServer("level-9", [], fill, answersOfLevel9, async (_, file) => {
    const report = await run(["cluster", "backup", file, "--with-data"]);
    await deferHistory(client, listen);
    return report;
  });
  const broker = join(work, "kept", "level-9-hard", "broker");
  assertHistoryIsDeferred(
    await done(["inspect", broker, "--group", "notes.history/0", "--records"]),
  );
  return answers;
}

async function makeLevel10(client: string): Promise<object> {
  Deno.writeFileSync(join(work, "kept", "level-10-logs"), await recordLogs(source, LEVEL_10_LOGS));
  const fill = (run: Run, listen: string) => fillLevel10(run, client, listen);
  return await recordServer("level-10", [], fill, answersOfLevel10);
}

/** Records three nodes of the bank or the store. `input` has one command per line. */
async function makeNodes(
  program: "atm" | "kv",
  port: number,
  input: string,
  question: string,
): Promise<unknown[]> {
  const ids = [1, 2, 3].map((at) => `${program[0]}${at}`);
  const peers = ids.map((id, at) => `${id}=${address(port + at)}`).join(",");
  const start = () =>
    ids.map((id, at) => {
      const flags = ["--segment-bytes", "16KiB", ...program === "atm" ? ["--serve"] : []];
      const data = join(work, program, id);
      const words = ["--id", id, "--listen", address(port + at), "--peers", peers, "--data", data];
      return harness.start(program, ...words, ...flags);
    });
  const connect = [program, "--connect", [0, 1, 2].map((at) => address(port + at)).join(",")];
  const [list] = question.split("\n");
  let nodes = start();
  await eventually("the nodes", () => done(connect, list));
  await done(connect, input);
  const answers = jsonLines(await done([...connect, "--json"], question));
  await Promise.all(nodes.map((node) => node.kill()));
  keep(program, `${program}-hard`);
  nodes = start();
  await eventually("the nodes", () => done(connect, list));
  await Promise.all(nodes.map((node) => node.terminate()));
  keep(program, `${program}-clean`);
  return answers;
}

/**
 * Records what three servers of the embedded Raft module store after 40 commands and a snapshot of
 * the first 20.
 */
async function makeRaft(path: string): Promise<void> {
  const { make, MemoryPersister, Network } = await import(path);
  const network = new Network();
  const bytes = (text: string) => new TextEncoder().encode(text);
  const persisters = [0, 1, 2].map(() => new MemoryPersister());
  const applied = [0, 0, 0];
  const servers = persisters.map((persister, me) => {
    const peers = persisters.map((_, to) => network.end(`${me}`, `${to}`));
    const server = make(peers, me, persister, ({ index }: { index: number }) => {
      applied[me] = index;
      if (index === 20) server.snapshot(20, bytes("20 commands"));
    });
    network.serve(`${me}`, (request: Uint8Array) => server.handle(request));
    return server;
  });
  await eventually("a leader", () => servers.find((one) => one.getState().isLeader));
  for (let next = 1; next <= 40; next += 1) {
    for (const server of servers) {
      if (server.getState().isLeader) server.start(bytes(`command ${next}`));
    }
    await eventually(`command ${next}`, () => applied.every((index) => index >= next));
  }
  for (const server of servers) server.kill();
  Deno.mkdirSync(join(work, "kept", "raft"));
  for (const [at, persister] of persisters.entries()) {
    Deno.writeFileSync(join(work, "kept", "raft", `state${at}`), persister.readState());
    Deno.writeFileSync(join(work, "kept", "raft", `snapshot${at}`), persister.readSnapshot());
  }
}

const deposits = lines(60, (at) => `deposit acc${at % 5} ${at}.25`) +
  lines(20, (at) => `transfer acc${at % 5} acc${(at + 3) % 5} 1.10`) +
  "withdraw acc1 5\ndeposit acc2 7 --request-id once-1\n";
const entries = lines(60, (at) => `set key${at} value${at}`) +
  "set long lives --ttl 87600h\nset short lives --ttl 60s\ndelete key7\ncas key8 value8 changed\n";

try {
  Deno.mkdirSync(join(work, "kept"));
  Deno.mkdirSync(out, { recursive: true });
  const [client, raft] = [await bundle("client"), await bundle("raft")];
  const answers = {
    ...await makeQueue(client),
    server: await makeServer(client),
    level3: await recordServer("level-3", [], fillLevel3, answersOfLevel3),
    level4: await recordServer(
      "level-4",
      token,
      (run, listen) => fillLevel4(run, client, listen, passwordFile),
      answersOfLevel4,
    ),
    level5: await makeLevel5(client),
    level6: await makeLevel6(client),
    level7: await makeLevel7(client),
    level8: await makeLevel8(client),
    level9: await makeLevel9(client, raft),
    level10: await makeLevel10(client),
    bank: await makeNodes("atm", 30, deposits, BANK),
    store: await makeNodes("kv", 40, entries, STORE),
  };
  await makeRaft(raft);
  Deno.writeTextFileSync(join(out, "answers.json"), `${JSON.stringify(answers)}\n`);
  Deno.writeFileSync(join(out, "stored"), packFolder(join(work, "kept")));
} finally {
  await harness.dispose();
}
Deno.exit(0);
